<?php
// Prints a line for each permit that it keeps, and exits when none is left. It releases every other permit.
use Symfony\Component\Semaphore\SemaphoreFactory;
use Symfony\Component\Semaphore\Store\RedisStore;

error_reporting(E_ALL & ~E_DEPRECATED);
require_once 'Symfony/Component/Semaphore/autoload.php';
[, $password, $limit] = $argv;

for ($attempt = 0;; $attempt++) {
    usleep(10000);
    try {
        $redis = new Redis();
        $redis->connect('127.0.0.1', 6379);
        $redis->auth($password);
        $redis->select(9);
        $semaphore = (new SemaphoreFactory(new RedisStore($redis)))->createSemaphore('pool', (int) $limit, 1, 3600, false);
        if (!$semaphore->acquire()) {
            if ($redis->getLastError() === null) { // the library also returns false after an error reply
                exit;
            }
        } elseif ($attempt % 2) {
            $semaphore->release();
        } else {
            echo "admitted\n";
        }
    } catch (Exception $e) {
        fwrite(STDERR, $e->getMessage() . "\n");
    }
}
