<?php
error_reporting(E_ALL & ~E_DEPRECATED);
foreach (['Support', 'Container', 'Redis', 'Cache', 'Queue', 'Session'] as $library) {
    require_once "Illuminate/$library/autoload.php";
}

// Laravel's own function needs further packages, to read .env.
function env(string $name): string
{
    return getenv($name);
}

$redis = [
// SETTINGS
]['redis'];

// The other settings are those of a new Laravel application.
$app = new Illuminate\Container\Container();
$app['config'] = new Illuminate\Support\Fluent([
    'cache.default' => getenv('CACHE_STORE'),
    'cache.stores.redis' => ['driver' => 'redis', 'connection' => 'cache', 'lock_connection' => 'default'],
    'session.driver' => getenv('SESSION_DRIVER'),
    'session.lifetime' => 120,
]);
$app['redis'] = new Illuminate\Redis\RedisManager($app, $redis['client'], $redis);
$app['cache'] = $cache = new Illuminate\Cache\CacheManager($app);
$sessions = (new Illuminate\Session\SessionManager($app))->driver()->getHandler();
$queue = new Illuminate\Queue\RedisQueue($app['redis'], 'default', 'default');

switch ($argv[1]) {
    case 'start':
        $sessions->write('id', 'ann');
        $queue->pushRaw('{"id":"1"}');
        $cache->lock('import', 600)->get();
        break;
    case 'clear':
        $cache->put('page', 'cached', 600);
        echo $cache->get('page'), ' ';
        $cache->store()->flush(); // what artisan cache:clear calls
        echo $cache->get('page', 'cleared');
        break;
    case 'report':
        echo $sessions->read('id'), ' ', $queue->size(), ' ', $cache->lock('import')->get() ? 'free' : 'locked';
}
