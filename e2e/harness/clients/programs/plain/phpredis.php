$hosts = explode(',', getenv('REDIS_HOSTS'));

// on_master tries once. After a broken connection the next call goes to the next proxy.
function on_master(callable $do): void
{
    static $redis = null;
    global $hosts, $password;
    try {
        if ($redis === null) {
            $redis = new Redis();
            $redis->connect($hosts[0], (int) getenv('REDIS_PORT'));
            $redis->setOption(Redis::OPT_MAX_RETRIES, 0);
            $redis->auth($password);
        }
        // For some of the server's errors it throws nothing.
        if ($do($redis) === false) {
            throw new RuntimeException($redis->getLastError() ?? 'false');
        }
    } catch (RedisException $error) {
        if (!$redis->isConnected()) {
            $hosts[] = array_shift($hosts);
            $redis = null;
        }
        throw $error;
    }
}
