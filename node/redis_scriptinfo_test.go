package node

import "testing"

func TestScriptsCanInspectTheNode(t *testing.T) {
	t.Parallel()
	n := run(t, Config{})
	n.dialRedis(t).want("subscribe news", "subscribe news :1")
	const call = `eval "redis.call('incr', 'n') return redis.call(unpack(ARGV))" 0 `
	client := n.dialDatabase(t)
	client.want(call+"wait 5 0", "0")
	client.want(call+"wait x 0", "-ERR value is out of range...")
	client.want(call+"waitaof 0 5 0", "[0 0]")
	client.want(call+"pubsub numsub news other", "[news 1 other 0]")
	client.want(call+"pubsub channels n*", "[news]")
	client.want(call+"command getkeys get k", "[k]")
	client.want(call+"info cluster", "# Cluster...")
	// The reply to INFO changes all the time, but not when the script is resumed at its second key.
	client.want(`eval "local info = redis.call('info') redis.call('set', 'a', info) redis.call('set', 'b', 1) `+
		`return redis.call('get', 'a') == info" 0`, "1")
}
