import os
import sys
from datetime import timedelta

import rq

sys.tracebacklimit = 0

# SETTINGS


def perform(job):
    if job.startswith("retried") and not os.path.exists(job):
        os.mkdir(job)
        raise RuntimeError("first attempt")
    os.write(1, f"ran {job}\n".encode())


queue = rq.Queue(connection=connection)
if os.environ["ROLE"] == "worker":
    # SimpleWorker does not fork for each job, so it keeps up on a busy machine.
    worker = rq.SimpleWorker([queue], connection=connection, worker_ttl=20, maintenance_interval=10)
    worker.work(with_scheduler=True, logging_level="WARNING")
else:
    for job in map(str.strip, sys.stdin):
        try:
            if job.startswith("delayed"):
                queue.enqueue_in(timedelta(seconds=2), "__main__.perform", job, retry=rq.Retry(10))
            else:
                queue.enqueue("__main__.perform", job, retry=rq.Retry(10))
            print("queued", job, flush=True)
        except Exception as error:
            print(f"{error!r}\nfailed {job}", flush=True)
