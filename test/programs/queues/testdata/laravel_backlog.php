<?php
// "later" adds one delayed job of about 1.2 kB. "pop" fetches a job, and prints what is left in the list.
error_reporting(E_ALL & ~E_DEPRECATED);
foreach (['Queue', 'Redis', 'Events'] as $library) {
    require_once "Illuminate/$library/autoload.php";
}

[, $port, $action] = $argv;
$redis = ['host' => '127.0.0.1', 'port' => $port, 'database' => 9, 'read_timeout' => 300];
$capsule = new Illuminate\Queue\Capsule\Manager();
$capsule->getContainer()->instance('redis', new Illuminate\Redis\RedisManager(null, 'phpredis', ['jobs' => $redis]));
$capsule->addConnection(['driver' => 'redis', 'connection' => 'jobs', 'queue' => 'default', 'retry_after' => 900]);
$queue = $capsule->getQueueManager()->connection();

if ($action === 'later') {
    $queue->later(0, 'Mail', str_repeat('m', 1000));
} else {
    $queue->pop()->delete();
    echo $queue->getConnection()->llen('queues:default'), " waiting\n";
}
