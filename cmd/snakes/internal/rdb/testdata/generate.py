"""Usage: generate.py SERVER NAME

Starts a Redis or Valkey server and fills it with values in all encodings. Writes its snapshot to
NAME.rdb, and the keys as the server itself returns them to NAME.json.gz.
"""
import gzip, json, shutil, socket, subprocess, sys, tempfile, time

FUTURE = 7000000000000


def read():
    line = replies.readline().decode().strip()
    if line[0] == "*":
        return [read() for _ in range(int(line[1:]))]
    if line[0] == "$" and line != "$-1":
        return replies.read(int(line[1:]) + 2)[:-2].decode()
    if line[0] == "-":
        print("skipped:", line[:60])  # older servers lack some commands
    return line[1:]


def do(*args):
    connection.sendall(("*%d\r\n" % len(args) + "".join("$%d\r\n%s\r\n" % (len(str(a)), a) for a in args)).encode())
    return read()


def fill():
    numbers = [0, 12, 13] + [n for bits in (7, 12, 15, 23, 31, 63) for n in (2**bits - 1, 2**bits, -(2**bits))]
    texts = ["x" * n for n in (0, 63, 64, 125, 126, 300, 4095, 4096, 16377, 16378, 16379, 70000)]
    for i, value in enumerate(numbers + texts):
        do("SET", i, value)
    do("RPUSH", "list", *numbers, *texts)
    for bits in (10, 20, 40):
        do("SADD", "intset%d" % bits, 1, -(2**bits))
    for size, last in (("small", "x"), ("large", "x" * 100)):
        do("SADD", size + " set", 1, last)
        do("ZADD", size + " zset", "-inf", "a", 0.1, 7, 5, "b", "1e300", "c", "inf", last)
        for key in (size + " hash", size + " volatile"):
            do("HSET", key, "a", -1, "b", "", 3, last)
        do("HPEXPIREAT", key, FUTURE, "FIELDS", 1, "a")
        do("HPEXPIRE", key, 500, "FIELDS", 1, "b")
    do("CONFIG", "SET", "stream-node-max-bytes", 0)
    do("CONFIG", "SET", "stream-node-max-entries", 5)
    for i, text in enumerate(texts):
        do("XADD", "stream", "%d-%d" % (i + 1, 20 - i), "f", text, *(["g", i] if i % 3 else []))
    do("XDEL", "stream", "2-19", "12-9")
    do("XGROUP", "CREATE", "stream", "group", 0)
    do("XREADGROUP", "GROUP", "group", "worker", "COUNT", 3, "STREAMS", "stream", ">")
    do("XNACK", "stream", "group", "FAIL", "IDS", 1, "1-20")
    do("XADD", "producers", "IDMP", "producer", "message", "*", "f", "v")
    do("XADD", "empty", "MAXLEN", 0, "18446744073709551615-5", "f", "v")
    do("VADD", "vectors", "VALUES", 2, 1, 2, "element")
    do("FUNCTION", "LOAD", "#!lua name=f\nredis.register_function('f', function() end)")
    do("PEXPIREAT", "list", FUTURE)


def describe(key):
    kind = do("TYPE", key)
    pairs = lambda items: list(zip(items[::2], items[1::2]))
    members = {
        "string": lambda: [[do("GET", key)]],
        "list": lambda: [[m] for m in do("LRANGE", key, 0, -1)],
        "set": lambda: [[m] for m in do("SMEMBERS", key)],
        "hash": lambda: pairs(do("HGETALL", key)),
        "zset": lambda: pairs(do("ZRANGE", key, 0, -1, "WITHSCORES")),
        "stream": lambda: [[id] + fields for id, fields in do("XRANGE", key, "-", "+")],
    }.get(kind, lambda: None)()
    last = dict(pairs(do("XINFO", "STREAM", key)))["last-generated-id"] if kind == "stream" else ""
    return {"Type": kind, "Members": members, "LastID": last, "Expires": 0 if do("TTL", key) == "-1" else FUTURE}


with tempfile.TemporaryDirectory() as folder:
    flags = ["--port", "0", "--unixsocket", "socket", "--maxmemory-policy", "allkeys-lfu"]
    server = subprocess.Popen([sys.argv[1], *flags], cwd=folder, stdout=subprocess.DEVNULL)
    try:
        connection = socket.socket(socket.AF_UNIX)
        while connection.connect_ex(folder + "/socket") and server.poll() is None:
            time.sleep(0.1)
        replies = connection.makefile("rb")
        do("SELECT", 3)
        fill()
        do("SAVE")
        shutil.copy(folder + "/dump.rdb", sys.argv[2] + ".rdb")
        time.sleep(1)  # the snapshot now has expired fields
        with gzip.open(sys.argv[2] + ".json.gz", "wt") as out:
            json.dump({key: describe(key) for key in do("KEYS", "*")}, out)
    finally:
        server.kill()
