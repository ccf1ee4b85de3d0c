import { createInterface } from "node:readline";
import { Redis } from "ioredis";

// SETTINGS
const client = new Redis({ ...settings, db: 1, socketTimeout: 10000 });
const key = `ioredis:${process.pid}`; // a test may run several releases

for await (const line of createInterface({ input: process.stdin })) {
  try {
    await client.set(key, line);
    console.log(await client.get(key));
  } catch (e) {
    console.log(JSON.stringify(String(e)));
  }
}
