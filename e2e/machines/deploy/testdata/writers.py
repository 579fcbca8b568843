"""The redis-py writers of TestGrow. They run until the stop file exists, and print one JSON result for each."""

import json
import os
import sys
import threading
import time

import redis

host, port, prefix, count, rate, stop_file = sys.argv[1:]
results = {}


def count_connections(event, _):
    if event == "socket.connect":
        results[threading.current_thread().name]["Connections"] += 1


def timed_backoff(seconds):
    """Records the random sleep of up to 2 s with which redis-py begins a retry."""
    results[threading.current_thread().name]["Backoff"] += int(seconds * 1e9)
    time.sleep(seconds)


def write(name):
    result = results[name]
    client = redis.Redis(host=host, port=int(port), password=os.environ["REDIS_PASSWORD"])
    began = time.monotonic()
    while not os.path.exists(stop_file):
        n = result["Sent"]
        time.sleep(max(0, began + n / int(rate) - time.monotonic()))
        sent_at, backoff = time.monotonic(), result["Backoff"]
        try:
            client.rpush(f"{name}:{n // 1000}", n)
        except redis.RedisError as error:
            result["Failed"][n] = repr(error)
        result["Sent"] += 1
        waited = int((time.monotonic() - sent_at) * 1e9)
        result["Pause"] = max(result["Pause"], waited - (result["Backoff"] - backoff))
    result["Seconds"] = time.monotonic() - began


sys.addaudithook(count_connections)
redis.retry.sleep = timed_backoff
threads = []
for i in range(int(count)):
    name = f"{prefix}:redis-py-{i}"
    results[name] = {"Name": name, "Sent": 0, "Connections": 0, "Pause": 0, "Backoff": 0, "Failed": {}}
    threads.append(threading.Thread(target=write, args=(name,), name=name))
    threads[-1].start()
for thread in threads:
    thread.join()
print(json.dumps(list(results.values())))
