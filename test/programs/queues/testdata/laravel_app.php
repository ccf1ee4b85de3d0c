<?php
error_reporting(E_ALL & ~E_DEPRECATED);
foreach (['Predis', 'Illuminate/Queue', 'Illuminate/Redis', 'Illuminate/Events'] as $library) {
    require_once "$library/autoload.php";
}

// SETTINGS

class Job
{
    public function fire($job, $id)
    {
        if (str_starts_with($id, 'retried') && @mkdir($id)) {
            throw new RuntimeException('first attempt');
        }
        echo "ran $id\n";
        $job->delete();
    }
}

class Reporter implements Illuminate\Contracts\Debug\ExceptionHandler
{
    public function report(Throwable $e) { echo $e->getMessage(), "\n"; }
    public function shouldReport(Throwable $e) { return true; }
    public function render($request, Throwable $e) {}
    public function renderForConsole($output, Throwable $e) {}
}

function connect(array $redis, array $queue): Illuminate\Queue\QueueManager
{
    $capsule = new Illuminate\Queue\Capsule\Manager();
    $capsule->getContainer()->instance('redis', new Illuminate\Redis\RedisManager(null, $redis['client'], $redis));
    $capsule->addConnection($queue);
    return $capsule->getQueueManager();
}

if (getenv('ROLE') === 'worker') {
    $events = new Illuminate\Events\Dispatcher();
    $worker = new Illuminate\Queue\Worker(connect($redis, $queue), $events, new Reporter(), fn () => false);
    exit($worker->daemon('default', 'default', new Illuminate\Queue\WorkerOptions(backoff: 1, sleep: 0, maxTries: 10)));
}
while ($id = trim(fgets(STDIN))) {
    try { // as in a web request, the connection is new each time
        $jobs = connect($redis, $queue);
        str_starts_with($id, 'delayed') ? $jobs->later(2, 'Job', $id) : $jobs->push('Job', $id);
        echo "queued $id\n";
    } catch (Exception $e) {
        echo $e->getMessage(), "\nfailed $id\n";
    }
}
