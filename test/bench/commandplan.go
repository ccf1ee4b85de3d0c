//go:build linux

package main

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// commandInput is the size of the data that a row of the part "commands" uses.
type commandInput struct {
	size int
	unit string
}

func inputsOf(unit string, sizes ...int) (inputs []commandInput) {
	for _, size := range sizes {
		inputs = append(inputs, commandInput{size, unit})
	}
	return inputs
}

const largeCollection = 100_000

var (
	allCollections = inputsOf("members", 20, 1000, largeCollection)
	twoCollections = inputsOf("members", 20, largeCollection)
	stringInputs   = inputsOf("bytes", 1000, 100_000, 1_000_000)
	bitmapInputs   = inputsOf("bytes", 125, 125_000)
	sketchInputs   = inputsOf("elements", 100, 20_000) // sparse and dense
)

// commandKeys is the number of short strings for the commands on several keys.
const commandKeys = 5000

// commandRow is a command, or a few commands that count as one, on one input.
type commandRow struct {
	name  string
	input commandInput
	// template holds the commands, separated by semicolons. See queue for its variables.
	template string
	// isLinear is set if the command visits all members of a collection.
	isLinear bool
}

func (r commandRow) String() string { return r.name + ", " + r.describeInput() }

func (r commandRow) describeInput() string {
	return formatCount(float64(r.input.size)) + " " + r.input.unit
}

// depth returns how many repetitions the client sends in one pipeline.
func (r commandRow) depth() int {
	if r.isLinear && r.input.size >= largeCollection {
		return 1
	}
	return 16
}

// commands returns the names of the commands of the row.
func (r commandRow) commands() (names []string) {
	for line := range strings.SplitSeq(r.template, ";") {
		names = append(names, strings.Fields(line)[0])
	}
	return names
}

func (r commandRow) hasAny(names string) bool {
	isListed := func(name string) bool { return slices.Contains(strings.Fields(names), name) }
	return slices.ContainsFunc(r.commands(), isListed)
}

func (r commandRow) isWrite() bool {
	return r.hasAny("SET APPEND MSET BITOP SETBIT PFMERGE PFADD HSET COPY SADD ZUNIONSTORE ZINCRBY RPUSH XADD")
}

// isRead is false for a write, and also for a script or a command without keys.
func (r commandRow) isRead() bool { return !r.isWrite() && !r.hasAny("EVAL PUBLISH PING") }

// planCommands returns the rows with the writes last, so that all others see the data of storeCommandData.
func planCommands() (rows []commandRow) {
	add := func(name string, inputs []commandInput, template string) {
		for _, input := range inputs {
			rows = append(rows, commandRow{name, input, template, false})
		}
	}
	addLinear := func(name string, inputs []commandInput, template string) {
		for _, input := range inputs {
			rows = append(rows, commandRow{name, input, template, true})
		}
	}
	add("GET", stringInputs, "GET string:$size")
	add("STRLEN", stringInputs, "STRLEN string:$size")
	add("TTL", stringInputs, "TTL string:$size")
	add("SET", stringInputs, "SET string:$size:$two $bytes")
	add("APPEND", stringInputs[:2], "APPEND string:$size x")
	for _, keys := range []int{2, 100} {
		add("MGET", inputsOf("keys", keys), "MGET"+strings.Repeat(" $key", keys))
		add("MSET", inputsOf("keys", keys), "MSET"+strings.Repeat(" $key $any", keys))
	}

	add("GETBIT", bitmapInputs, "GETBIT zeros:$size $bit")
	add("BITCOUNT", bitmapInputs, "BITCOUNT string:$size")
	add("BITPOS", bitmapInputs, "BITPOS zeros:$size 1")
	add("BITOP", bitmapInputs, "BITOP OR result string:$size zeros:$size")
	add("SETBIT", bitmapInputs, "SETBIT zeros:$size $bit $two")

	add("PFCOUNT", sketchInputs, "PFCOUNT sketch:$size")
	add("PFCOUNT of two keys", sketchInputs, "PFCOUNT sketch:$size sketch:100")
	add("PFMERGE", sketchInputs, "PFMERGE merged:$size sketch:$size")
	add("PFADD", sketchInputs[:1], "PFADD sketch:$size $i") // new elements would make it dense
	add("PFADD", sketchInputs[1:], "PFADD sketch:$size $any")

	add("HGET", allCollections, "HGET hash:$size field:$i")
	add("HMGET of 20", twoCollections, "HMGET hash:$size"+strings.Repeat(" field:$i", 20))
	add("HRANDFIELD", allCollections, "HRANDFIELD hash:$size")
	add("HSCAN", twoCollections, "HSCAN hash:$size 0 COUNT 100")
	addLinear("HGETALL", allCollections, "HGETALL hash:$size")
	add("HSET", allCollections, "HSET hash:$size field:$i $value")
	addLinear("COPY", allCollections, "COPY hash:$size result REPLACE")

	add("SISMEMBER", allCollections, "SISMEMBER set:$size member:$i")
	add("SMISMEMBER of 20", twoCollections, "SMISMEMBER set:$size"+strings.Repeat(" member:$i", 20))
	add("SRANDMEMBER", allCollections, "SRANDMEMBER set:$size")
	add("SINTER with 20 members", allCollections, "SINTER set:20 even:$size")
	addLinear("SINTERCARD", allCollections, "SINTERCARD 2 set:$size even:$size")
	addLinear("SUNION", twoCollections, "SUNION set:$size even:$size")
	addLinear("SDIFF", twoCollections, "SDIFF set:$size even:$size")
	add("SREM and SADD", allCollections, "SREM set:$size member:$same; SADD set:$size member:$same")

	add("ZREVRANK", allCollections, "ZREVRANK zset:$size member:$i")
	add("ZMSCORE of 20", twoCollections, "ZMSCORE zset:$size"+strings.Repeat(" member:$i", 20))
	add("ZREVRANGE of 10", allCollections, "ZREVRANGE zset:$size 0 9 WITHSCORES")
	add("ZCOUNT", allCollections, "ZCOUNT zset:$size $i $size")
	addLinear("ZINTER", twoCollections, "ZINTER 2 zset:$size even:$size WITHSCORES")
	addLinear("ZUNIONSTORE", twoCollections, "ZUNIONSTORE result 2 zset:$size even:$size")
	add("ZINCRBY", allCollections, "ZINCRBY zset:$size $step member:$i")

	add("LINDEX", allCollections, "LINDEX list:$size $i")
	add("LRANGE of 100", allCollections, "LRANGE list:$size 0 99")
	add("LPOS without a match", allCollections, "LPOS list:$size none")
	add("RPUSH and LPOP", allCollections, "RPUSH list:$size $value; LPOP list:$size")

	add("XRANGE of 10", allCollections, "XRANGE stream:$size $i + COUNT 10")
	add("XADD with MAXLEN", allCollections, "XADD stream:$size MAXLEN $size * event $value")

	add("MULTI of 4", stringInputs[:2],
		"MULTI; INCR counter; EXPIRE counter 60; HSET hash:20 field:0 $any; GET string:$size; EXEC")
	add("EVAL with a loop", inputsOf("iterations", 10, 10_000), "EVAL $loop 0 $size")
	add("EVAL with cjson", inputsOf("objects", 100), "EVAL $json 0 $size")
	add("PUBLISH", inputsOf("bytes", 10, 100_000), "PUBLISH channel $bytes")
	add("PING", inputsOf("bytes", 10, 100_000), "PING $bytes")

	others := slices.DeleteFunc(slices.Clone(rows), commandRow.isWrite)
	return append(others, slices.DeleteFunc(rows, func(r commandRow) bool { return !r.isWrite() })...)
}

const (
	loopScript = "local s=0 for i=1,tonumber(ARGV[1]) do s=s+i%7 end return s"
	jsonScript = "local t={} for i=1,tonumber(ARGV[1]) do t[i]={id=i,name='n'..i} end " +
		"return #cjson.decode(cjson.encode(t))"
)

// randomBytes is as long as the longest string.
var randomBytes = sync.OnceValue(func() string {
	data := make([]byte, stringInputs[len(stringInputs)-1].size)
	for i := range data {
		data[i] = byte(rand.Uint32())
	}
	return string(data)
})

// queue adds one repetition of the row to c. Each occurrence of a random variable but $same gets a new value.
func (r commandRow) queue(c *appClient) {
	size := r.input.size
	same := rand.IntN(size)
	valueOf := func(variable string) string {
		switch variable {
		case "size":
			return strconv.Itoa(size)
		case "i":
			return strconv.Itoa(rand.IntN(size))
		case "same":
			return strconv.Itoa(same)
		case "step":
			return strconv.Itoa(rand.IntN(size) - size/2)
		case "bit":
			return strconv.Itoa(rand.IntN(8 * size))
		case "two":
			return strconv.Itoa(rand.IntN(2))
		case "any":
			return strconv.Itoa(rand.IntN(1e9))
		case "key":
			return "key:" + strconv.Itoa(rand.IntN(commandKeys))
		case "value":
			return valueFor(rand.IntN(1e9))
		case "bytes":
			return fmt.Sprintf("%09d", rand.IntN(1e9)) + randomBytes()[9:size]
		case "loop":
			return loopScript
		case "json":
			return jsonScript
		}
		panic("unknown variable $" + variable)
	}
	for line := range strings.SplitSeq(r.template, ";") {
		args := strings.Fields(line)
		for i := range args {
			args[i] = os.Expand(args[i], valueOf)
		}
		c.add(args...)
	}
}

func valueFor(i int) string { return fmt.Sprintf("value-%020d", i) }

// storeCommandData stores the keys that the rows use.
func storeCommandData(c *appClient) error {
	for _, input := range allCollections {
		if err := storeCommandCollections(c, input.size); err != nil {
			return err
		}
	}
	for _, input := range slices.Concat(stringInputs, bitmapInputs) {
		c.add("SET", fmt.Sprint("string:", input.size), randomBytes()[:input.size])
	}
	for _, input := range bitmapInputs {
		c.add("SET", fmt.Sprint("zeros:", input.size), string(make([]byte, input.size)))
	}
	for _, input := range sketchInputs {
		args := []string{"PFADD", fmt.Sprint("sketch:", input.size)}
		for i := range input.size {
			args = append(args, strconv.Itoa(i))
		}
		c.add(args...)
	}
	return inPipelines(c, commandKeys, func(i string) { c.add("SET", "key:"+i, strings.Repeat("v", 100)) })
}

// storeCommandCollections stores a collection of each type, and a second set with every other member.
func storeCommandCollections(c *appClient, size int) error {
	key := func(prefix string) string { return fmt.Sprint(prefix, ":", size) }
	for first := 0; first < size; first += fillBatch {
		hash := []string{"HSET", key("hash")}
		set := []string{"SADD", key("set")}
		even := []string{"SADD", key("even")}
		zset := []string{"ZADD", key("zset")}
		list := []string{"RPUSH", key("list")}
		for i := first; i < min(first+fillBatch, size); i++ {
			hash = append(hash, fmt.Sprint("field:", i), valueFor(i))
			set = append(set, fmt.Sprint("member:", i))
			even = append(even, fmt.Sprint("member:", 2*i))
			zset = append(zset, strconv.Itoa(i), fmt.Sprint("member:", i))
			list = append(list, valueFor(i))
			c.add("XADD", key("stream"), fmt.Sprint(i+1, "-0"), "event", valueFor(i))
		}
		if _, err := c.add(hash...).add(set...).add(even...).add(zset...).add(list...).roundTrip(); err != nil {
			return err
		}
	}
	return nil
}
