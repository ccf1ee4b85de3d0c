<?php
// Each worker is a process with a persistent connection, as under PHP-FPM.
[, $key, $stop, $scheme, $port] = $argv;
for ($worker = 0; $worker < 3; $worker++) {
    if (pcntl_fork() > 0) {
        continue;
    }
    while (!file_exists($stop)) {
        try {
            $client = new Redis();
            $client->pconnect($scheme === 'rediss' ? 'tls://127.0.0.1' : '127.0.0.1', (int) $port);
            $client->select(1);
            for ($i = 0; $i < 4; $i++) {
                echo $client->incr($key) === false ? "!{$client->getLastError()}\n" : "+\n";
            }
        } catch (RedisException $error) {
            echo "!{$error->getMessage()}\n";
        }
        usleep(random_int(20000, 300000));
    }
    exit;
}
while (pcntl_wait($status) > 0);
