const fs = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");
const Redis = require("ioredis");

const [key, stop, scheme, ...ports] = process.argv.slice(2);
const tls = scheme === "rediss" ? {} : undefined;

async function post() {
  const response = await fetch(`${tls ? "https" : "http"}://127.0.0.1:${ports[0]}/1/${key}?add=1`, { method: "POST" });
  await response.text();
  if (!response.ok) throw new Error(`status ${response.status}`);
}

function connect() {
  const sentinels = ports.map((port) => ({ host: "127.0.0.1", port: Number(port) }));
  const client =
    ports.length === 1
      ? new Redis(`${scheme}://127.0.0.1:${ports[0]}/1`)
      : new Redis({ name: "snakes", sentinels, db: 1, tls, sentinelTLS: tls, enableTLSForSentinelMode: true });
  client.on("error", () => {}); // error events report each reconnection
  return () => client.incr(key);
}

const increment = key.startsWith("fetch") ? post : connect();

async function work() {
  while (!fs.existsSync(stop)) {
    try {
      for (let i = 0; i < 4; i++) {
        await increment();
        console.log("+");
      }
    } catch (error) {
      console.log(`!${error.message} ${error.cause?.code ?? ""}`);
    }
    await sleep(20 + 280 * Math.random());
  }
}

Promise.all([work(), work(), work()]).then(() => process.exit());
