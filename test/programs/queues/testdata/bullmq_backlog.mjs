// Runs one job with a large result, and prints the length of that result as the queue has stored it.
import { Queue, QueueEvents, Worker } from "bullmq";

const [port, name, resultBytes, keep] = process.argv.slice(2);
const connection = { host: "127.0.0.1", port: Number(port), db: 9 };
const queue = new Queue(name, { connection });
const events = new QueueEvents(name, { connection });
await events.waitUntilReady();

let runs = 0;
const perform = async () => {
  runs++;
  return "r".repeat(resultBytes);
};
const worker = new Worker(name, perform, { connection, lockDuration: 300_000 });
worker.on("error", (error) => console.error(String(error)));

const job = await queue.add("mail", { to: "user@example.com" }, { removeOnComplete: Number(keep) });
await job.waitUntilFinished(events);
const { returnvalue } = await queue.getJob(job.id);
console.log(`${runs} run, ${returnvalue.length} bytes, ${await queue.getCompletedCount()} completed`);
await Promise.all([worker.close(), events.close(), queue.close()]);
