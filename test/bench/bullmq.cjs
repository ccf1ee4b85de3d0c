// Fills a BullMQ queue, and then adds and processes jobs while the backlog stays constant.
//
// Each line of input gives a duration in milliseconds and a rate in jobs per second, which is 0 for as fast as
// possible. The reply is a line with the numbers of completed jobs and of errors.
const { Queue, Worker } = require('bullmq');
const { createInterface } = require('node:readline');
const { setTimeout: sleep } = require('node:timers/promises');

const [port, db, backlog] = process.argv.slice(1).map(Number);
const connection = { host: '127.0.0.1', port, db };
const data = { text: 'x'.repeat(400) };
const concurrency = 64;
let completed = 0;
let errors = 0;

function noteError(error) {
  errors++;
  console.error(error.message);
}

async function main() {
  const queue = new Queue('bench', { connection, defaultJobOptions: { removeOnComplete: true } });
  queue.on('error', noteError);
  for (let added = 0; added < backlog; added += 500) {
    await queue.addBulk(Array.from({ length: 500 }, () => ({ name: 'job', data })));
  }

  let interval = 0;
  let nextStart = 0;
  async function replaceJob() {
    if (interval > 0) {
      nextStart = Math.max(nextStart + interval, performance.now() - 5000);
      await sleep(Math.max(0, nextStart - performance.now()));
    }
    await queue.add('job', data);
  }

  for await (const line of createInterface({ input: process.stdin })) {
    const [duration, rate] = line.split(' ').map(Number);
    interval = rate > 0 ? 1000 / rate : 0;
    nextStart = performance.now();
    completed = 0;
    const workers = Array.from({ length: 4 }, () =>
      new Worker('bench', replaceJob, { connection, concurrency: concurrency / 4 })
        .on('completed', () => completed++)
        .on('failed', (_, error) => noteError(error))
        .on('error', noteError));
    await sleep(duration);
    const inTime = completed;
    await Promise.all(workers.map(worker => worker.close()));
    console.log(inTime, errors);
    errors = 0;
  }
  await queue.close();
}

main();
