import os
import random
import sys
import threading
import time

import redis

key, stop, scheme, *ports = sys.argv[1:]
if len(ports) == 1:
    client = redis.from_url(f"{scheme}://127.0.0.1:{ports[0]}/1")
else:
    tls = {"ssl": True} if scheme == "rediss" else {}
    sentinel = redis.Sentinel([("127.0.0.1", int(port)) for port in ports], sentinel_kwargs=tls)
    client = sentinel.master_for("snakes", db=1, **tls)


def work():
    while not os.path.exists(stop):
        try:
            for _ in range(4):
                client.incr(key)
                os.write(1, b"+\n")
        except redis.RedisError as error:
            os.write(1, f"!{error}\n".encode())
        time.sleep(random.uniform(0.02, 0.3))


for _ in range(3):
    threading.Thread(target=work).start()
