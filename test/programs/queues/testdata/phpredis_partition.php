<?php
// A worker that keeps its connection through a network partition. It creates a file to request each step of the test.
[, $host, $port, $token, $directory] = $argv;

function connect(): Redis
{
    global $host, $port, $token;
    $redis = new Redis();
    $redis->connect($host, (int) $port, 30, null, 0, 30);
    $redis->auth($token);
    return $redis;
}

function request(string $step): void
{
    global $directory;
    touch("$directory/$step");
    while (glob("$directory/$step")) {
        usleep(1000);
    }
}

function attempt(string $name, callable $operation): void
{
    try {
        $result = json_encode($operation());
    } catch (RedisException $e) {
        $result = preg_match('/^(ERR AUTHORITATIVE|TRYAGAIN)/', $e->getMessage()) ? 'raised' : $e->getMessage();
    }
    echo "$name=$result ";
}

[$worker, $producer] = [connect(), connect()];
$id = $worker->rawCommand('client', 'id');
$producer->rPush('other', 'before');
request('cut');
attempt('unknown', fn () => $producer->rPush('other', 'in flight'));
request('notice');
attempt('block', fn () => $worker->multi()->rPush('jobs', 'rejected')->exec());
request('heal');
attempt('unaware', fn () => $worker->rPush('jobs', 'never executed'));
$worker->discard();
attempt('retry', fn () => $worker->multi()->rPush('jobs', 'stored')->exec());
attempt('connected', fn () => $worker->rawCommand('client', 'id') === $id);
