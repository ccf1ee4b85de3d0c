<?php
// Uses one connection on full disks, and prints whether each operation raised an exception or what it returned.
[, $host, $port, $database] = $argv;
$redis = new Redis();
$redis->connect($host, (int) $port, 10, null, 0, 10);
$redis->select((int) $database);
$job = str_repeat('j', 5000);
$operations = [
    'push' => fn () => $redis->rPush('new', $job),
    'block' => fn () => $redis->multi()->del('kept')->set('new', $job)->exec(),
    'script' => fn () => $redis->multi()->eval("return redis.call('rpush', KEYS[1], ARGV[1])", ['new', $job], 1)->exec(),
    'delete' => fn () => $redis->multi()->get('kept')->eval("return redis.call('del', KEYS[1])", ['kept'], 1)->exec(),
    // Workers record the jobs that they take.
    'move' => fn () => $redis->multi()->lPop('jobs')->rPush('active', 'a')->exec(),
    'record' => fn () => [$redis->lPop('jobs'), $redis->multi()->hSet('unacked', 'b', 1)->exec()],
];
foreach ($operations as $name => $operation) {
    try {
        $result = json_encode($operation());
    } catch (RedisException $e) {
        $result = str_contains($e->getMessage(), 'full') ? 'raised' : $e->getMessage();
        $redis->discard();
    }
    echo "$name=$result ";
}
