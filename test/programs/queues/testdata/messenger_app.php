<?php
error_reporting(E_ALL & ~E_DEPRECATED);
require_once 'Symfony/Component/Messenger/autoload.php';

use Symfony\Component\Messenger;

// SETTINGS

class Job
{
    public function __construct(public string $id) {}
}

function connect(string $dsn): Messenger\Transport\TransportInterface
{
    $factory = new Messenger\Bridge\Redis\Transport\RedisTransportFactory();
    return $factory->createTransport($dsn, [], new Messenger\Transport\Serialization\PhpSerializer());
}

if (getenv('ROLE') === 'worker') {
    $handlers = new Messenger\Handler\HandlersLocator([Job::class => [fn (Job $job) => print("ran $job->id\n")]]);
    $bus = new Messenger\MessageBus([new Messenger\Middleware\HandleMessageMiddleware($handlers)]);
    (new Messenger\Worker(['jobs' => connect($dsn)], $bus))->run(['sleep' => 50000]);
    exit(0);
}
while ($id = trim(fgets(STDIN))) {
    $stamps = str_starts_with($id, 'delayed') ? [new Messenger\Stamp\DelayStamp(2000)] : [];
    try { // as in a web request, the connection is new each time
        connect($dsn)->send(new Messenger\Envelope(new Job($id), $stamps));
        echo "queued $id\n";
    } catch (Exception $e) {
        echo $e->getMessage(), "\nfailed $id\n";
    }
}
