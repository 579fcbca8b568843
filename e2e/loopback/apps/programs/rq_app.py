"""Usage: python3 rq_app.py producer|worker"""

import sys

from redis import Redis
from rq import Queue, Worker

import harness

queue = Queue(harness.QUEUE, connection=Redis.from_url(harness.redis_url()))

if sys.argv[1] == "worker":
    Worker([queue], connection=queue.connection).work(logging_level="WARNING")
else:
    harness.produce(lambda name: queue.enqueue(harness.perform, name))
