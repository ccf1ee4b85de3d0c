import { createInterface } from "node:readline";

// SETTINGS

for await (const line of createInterface({ input: process.stdin })) {
  try {
    await client.set("ioredis", line);
    console.log(await client.get("ioredis"));
  } catch (e) {
    console.log(JSON.stringify(String(e)));
  }
}
