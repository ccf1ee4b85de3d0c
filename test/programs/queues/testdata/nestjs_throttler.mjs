// Prints a line for each request that the throttler admits, and exits at the first that it blocks.
import { setTimeout as sleep } from "node:timers/promises";
import { ThrottlerStorageRedisService } from "@nest-lab/throttler-storage-redis";

const [password, limit] = process.argv.slice(2);
const hour = 3600_000;
const storage = new ThrottlerStorageRedisService({ host: "127.0.0.1", port: 6379, password, db: 9 });

for (;; await sleep(10)) {
  try {
    const { isBlocked } = await storage.increment("client", hour, Number(limit), hour, "default");
    if (isBlocked) break;
    console.log("admitted");
  } catch (error) {
    console.error(String(error));
  }
}
storage.onModuleDestroy();
