<?php
$password = getenv('REDIS_PASSWORD');
SNIPPET
while (($line = fgets(STDIN)) !== false) {
    [$key, $value] = explode(' ', trim($line));
    try {
        on_master(fn (Redis $redis) => $redis->rPush($key, $value));
        echo "ok\n";
    } catch (Throwable $error) {
        echo 'error ', json_encode($error->getMessage()), "\n";
    }
}
