"""Usage: python3 celery_app.py producer|worker"""

import sys

from celery import Celery

import harness

app = Celery(broker=harness.redis_url())
app.conf.task_default_queue = harness.QUEUE
task = app.task(harness.perform)

if sys.argv[1] == "worker":
    app.worker_main(["worker", "--concurrency=1", f"--hostname={harness.QUEUE}"])
else:
    harness.produce(task.delay)
