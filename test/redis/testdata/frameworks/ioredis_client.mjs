import { createInterface } from "node:readline";
import { Redis } from "ioredis";

// SETTINGS
const client = new Redis({ ...settings, db: 1, socketTimeout: 10000 });

for await (const line of createInterface({ input: process.stdin })) {
  try {
    await client.set("ioredis", line);
    console.log(await client.get("ioredis"));
  } catch (e) {
    console.log(JSON.stringify(String(e)));
  }
}
