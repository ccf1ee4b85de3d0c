// Uses each library through HAProxy and through Sentinel until the standard input ends, and then prints the results.
import { setTimeout as sleep } from "node:timers/promises";
import { Queue, Worker } from "bullmq";
import { Redis } from "ioredis";
import { createClient, createSentinel } from "redis";

const password = "TOKEN";
const sentinels = ["10.0.0.1", "10.0.0.2", "10.0.0.3"].map((host) => ({ host, port: 9000 }));
const proxy = { host: "127.0.0.1", port: 6379 };
const connections = {
  HAProxy: { ...proxy, password, db: 9 },
  Sentinel: { name: "snakes", sentinels, sentinelPassword: password, failoverDetector: true, password, db: 9 },
};
const nodeRedis = {
  HAProxy: createClient({ socket: proxy, password, database: 9 }),
  Sentinel: createSentinel({
    name: "snakes",
    sentinelRootNodes: sentinels,
    sentinelClientOptions: { password },
    nodeClientOptions: { password, database: 9 },
  }),
};

let isRunning = true;
process.stdin.on("end", () => (isRunning = false)).resume();
const ignore = () => {}; // error events report each reconnection

async function repeat(name, pause, operation) {
  const result = { name, acknowledged: 0, errors: [] };
  while (isRunning) {
    try {
      await operation();
      result.acknowledged++;
    } catch (error) {
      result.errors.push(error.message);
    }
    await sleep(pause);
  }
  return result;
}

async function count(name, client) {
  const result = await repeat(name, 10, () => client.incr(name));
  return { ...result, applied: Number(await client.get(name)) };
}

async function runJobs(name, connection) {
  let applied = 0;
  const replies = [];
  const noteReply = (error) => error.name === "ReplyError" && replies.push(error.message);
  new Worker(name, async () => void applied++, { connection, concurrency: 5 }).on("error", noteReply);
  const queue = new Queue(name, { connection }).on("error", noteReply);
  const result = await repeat(name, 100, () => queue.add("job", {}, { removeOnComplete: true }));
  while ((await queue.getJobCountByTypes("waiting", "active")) > 0) {
    await sleep(100);
  }
  return { ...result, applied, errors: [...result.errors, ...replies] };
}

const results = [];
for (const [route, connection] of Object.entries(connections)) {
  results.push(
    count(`ioredis through ${route}`, new Redis(connection).on("error", ignore)),
    count(`node-redis through ${route}`, await nodeRedis[route].on("error", ignore).connect()),
    runJobs(`BullMQ through ${route}`, connection),
  );
}
process.stdout.write(JSON.stringify(await Promise.all(results)), () => process.exit(0));
