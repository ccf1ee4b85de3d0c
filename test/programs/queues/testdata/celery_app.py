import os
import sys

from celery import Celery

app = Celery("jobs")

# SETTINGS


@app.task(name="perform", autoretry_for=[RuntimeError], default_retry_delay=1)
def perform(job):
    if job.startswith("retried") and not os.path.exists(job):
        os.mkdir(job)
        raise RuntimeError("first attempt")
    os.write(1, f"ran {job}\n".encode())


if os.environ["ROLE"] == "worker":
    app.worker_main(["worker", "--concurrency=2"])
else:
    for job in map(str.strip, sys.stdin):
        try:
            perform.apply_async([job], countdown=2 if job.startswith("delayed") else None)
            print("queued", job, flush=True)
        except Exception as error:
            print(f"{error!r}\nfailed {job}", flush=True)
