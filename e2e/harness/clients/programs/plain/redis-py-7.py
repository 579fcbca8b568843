import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

assert redis.VERSION >= (7,), redis.__file__

# With RESP3 it hears of a move, so it knows one proxy.
client = redis.Redis(os.environ["REDIS_HOSTS"].split(",")[0], int(os.environ["REDIS_PORT"]), password=password,
                     protocol=3, retry=Retry(NoBackoff(), 0))

def on_master(do):
    return do(client)
