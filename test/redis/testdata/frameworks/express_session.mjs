import { createInterface } from "node:readline";
import { RedisStore } from "connect-redis";

// SETTINGS
const store = new RedisStore({ client });

for await (const line of createInterface({ input: process.stdin })) {
  try {
    await store.set("express", { cookie: {}, line });
    console.log((await store.get("express")).line);
  } catch (e) {
    console.log(JSON.stringify(String(e)));
  }
}
