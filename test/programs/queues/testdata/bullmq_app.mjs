import { mkdirSync } from "node:fs";
import { createInterface } from "node:readline";
import { Queue, QueueEvents, Worker } from "bullmq";

// SETTINGS

const logError = (error) => console.error(String(error));

async function perform({ name: id }) {
  if (id.startsWith("retried") && mkdirSync(id, { recursive: true })) {
    throw new Error("first attempt");
  }
  console.log("ran", id);
}

if (process.env.ROLE === "worker") {
  new Worker("jobs", perform, { connection, concurrency: 10, maxStalledCount: 10 }).on("error", logError);
  new QueueEvents("jobs", { connection }).on("error", logError).on("failed", console.error);
} else {
  const queue = new Queue("jobs", { connection }).on("error", logError);
  for await (const id of createInterface({ input: process.stdin })) {
    try {
      const delay = id.startsWith("delayed") ? 2000 : 0;
      await queue.add(id, {}, { delay, attempts: 10, backoff: 1000, removeOnComplete: true });
      console.log("queued", id);
    } catch (error) {
      logError(error);
      console.log("failed", id);
    }
  }
}
