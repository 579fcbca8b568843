import os
import sys

password = os.environ["REDIS_PASSWORD"]
SNIPPET
for line in sys.stdin:
    key, value = line.split()
    try:
        on_master(lambda master: master.rpush(key, value))
        print("ok", flush=True)
    except Exception as error:
        print("error", type(error).__name__, repr(str(error)), flush=True)
