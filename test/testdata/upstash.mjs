// Uses each of Upstash's libraries through each node. The arguments are a token and the URLs of a database.
import assert from "node:assert/strict"
import { Ratelimit } from "@upstash/ratelimit"
import { Redis } from "@upstash/redis"
import { createClient } from "@vercel/kv"

const [token, ...urls] = process.argv.slice(2)
const connect = (i, options) => new Redis({ url: urls[i % urls.length], token, ...options })

for (const [i, url] of urls.entries()) {
  const kv = createClient({ url, token })
  const session = { user: "änn 🐍", node: i }
  await kv.set("session", session, { ex: 600 })
  assert.deepEqual(await kv.multi().incr("n").hset(`h${i}`, { a: "OK" }).hgetall(`h${i}`).exec(), [i + 1, 1, { a: "OK" }])
  for (const options of [{}, { responseEncoding: "base64" }, { enableAutoPipelining: false }]) {
    const redis = connect(i + 1, options)
    assert.deepEqual(await redis.mget("session", "missing"), [session, null])
    const results = await Promise.allSettled([redis.set("a", undefined), redis.llen("n"), redis.set("b", 1)])
    assert.match(results[0].reason.message, /argument 2/)
    assert.match(results[1].reason.message, /WRONGTYPE/)
    assert.equal(results[2].value, "OK")
  }
  const keys = []
  for await (const key of kv.scanIterator({ match: "h*" })) keys.push(key)
  assert.equal(keys.length, i + 1)
}

for (const prefix of ["fixedWindow", "slidingWindow", "tokenBucket"]) {
  const limiter = Ratelimit[prefix](10, "36500 d", 10) // no window ends during the test
  const limit = (_, i) => new Ratelimit({ redis: connect(i), prefix, limiter, timeout: 0 }).limit("ann")
  const results = await Promise.all(Array.from({ length: 30 }, limit))
  assert.equal(results.filter(r => r.success).length, 10, prefix)
}

await assert.rejects(connect(0, { token: "wrong" }).get("a"), /token is not valid/)
await assert.rejects(connect(0, { url: new URL(urls[0]).origin }).get("a"), /\/-\/redis\/0/)
