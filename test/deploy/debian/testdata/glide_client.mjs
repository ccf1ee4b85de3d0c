import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { GlideClient } from "@valkey/valkey-glide";

const client = await GlideClient.createClient({
  addresses: [{ host: "127.0.0.1", port: 6379 }], // HAProxy
  useTLS: true,
  credentials: { password: "TOKEN" },
  databaseId: 1,
  requestTimeout: 10000,
  advancedConfiguration: {
    connectionTimeout: 10000,
    tlsAdvancedConfiguration: { rootCertificates: readFileSync("ca.pem") },
  },
});

for await (const line of createInterface({ input: process.stdin })) {
  try {
    await client.set("glide", line);
    console.log(await client.get("glide"));
  } catch (e) {
    console.log(JSON.stringify(String(e)));
  }
}
