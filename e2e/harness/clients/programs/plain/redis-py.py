import redis

hosts = os.environ["REDIS_HOSTS"].split(",")

def connect():
    return redis.Redis(hosts[0], int(os.environ["REDIS_PORT"]), password=password)

client = connect()

def on_master(do):
    """Tries once. After a broken connection the next call goes to the next proxy."""
    global client
    try:
        return do(client)
    except redis.ConnectionError:
        hosts.append(hosts.pop(0))
        client = connect()
        raise
