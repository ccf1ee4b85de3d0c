<?php
error_reporting(E_ALL & ~E_DEPRECATED);
foreach (['Predis', 'Illuminate/Support', 'Illuminate/Redis', 'Illuminate/Cache'] as $library) {
    require_once "$library/autoload.php";
}

$config = [
// SETTINGS
]['redis'];

while ($line = fgets(STDIN)) {
    try { // as in a web request, the connection is new each time
        $redis = new Illuminate\Redis\RedisManager(null, $config['client'], $config);
        $cache = new Illuminate\Cache\Repository(new Illuminate\Cache\RedisStore($redis, '', 'cache'));
        $cache->put('laravel', trim($line), 60);
        echo $cache->get('laravel'), "\n";
    } catch (Exception $e) {
        echo strtr($e->getMessage(), "\n", ' '), "\n";
    }
}
