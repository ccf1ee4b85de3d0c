<?php
// Usage: multi_key.php PORT FEATURE. Uses a feature whose scripts need several keys, and prints the outcome.
use Symfony\Component\Cache\Adapter\RedisTagAwareAdapter;
use Symfony\Component\Semaphore\SemaphoreFactory;
use Symfony\Component\Semaphore\Store\RedisStore;

error_reporting(E_ALL & ~E_DEPRECATED);
foreach (['Symfony/Component/Cache', 'Symfony/Component/Semaphore', 'Illuminate/Support', 'Illuminate/Redis'] as $library) {
    require_once "$library/autoload.php";
}
[, $port, $feature] = $argv;
$redis = new Redis();
$redis->connect('127.0.0.1', (int) $port);

function invalidateTag(Redis $redis): string
{
    $cache = new RedisTagAwareAdapter($redis, 'shop');
    $tags = ['hat' => 'clothes', 'coat' => 'clothes', 'apple' => 'food'];
    foreach ($tags as $key => $tag) {
        $cache->save($cache->getItem($key)->set('old')->tag($tag));
    }
    $outcome = $cache->invalidateTags(['clothes']) ? 'invalidated' : 'failed';
    return "$outcome, cached: " . implode(' ', array_filter(array_keys($tags), [$cache, 'hasItem']));
}

try {
    echo match ($feature) {
        'symfony-tags' => invalidateTag($redis),
        'symfony-semaphore' => (new SemaphoreFactory(new RedisStore($redis)))->createSemaphore('jobs', 2)->acquire()
            ? 'acquired' : 'busy',
        'laravel-funnel' => (new Illuminate\Redis\Connections\PhpRedisConnection($redis))
            ->funnel('jobs')->limit(2)->block(0)->then(fn () => 'acquired'),
    };
} catch (Exception $e) {
    echo strtok(($e->getPrevious() ?? $e)->getMessage(), ' ');
}
