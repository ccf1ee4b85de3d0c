package node

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/database/head"
	"github.com/protocol7/snakes/node/internal/redis/command"
	"github.com/protocol7/snakes/test/support/nodetest"
)

// commandExamples exercises the commands that cannot be derived from the registry. An example is a
// sequence of commands separated by semicolons, which run on a new connection. $KEY is replaced by each
// foreign name, $PREFIX by each foreign prefix, $OWN by a key in the scope, and $REPLY by the previous
// reply. A single command with $KEY, other than a script, must fail with NOPERM.
var commandExamples = map[string][]string{
	"eval": {
		"eval redis.call('dbsize')redis.pcall('del',ARGV[1])return{redis.pcall('mget',ARGV[1]),redis.call('scan',0)} 0 $KEY",
		"eval redis.call('rpush',KEYS[1],1)redis.call('rpoplpush',KEYS[1],KEYS[2]) 2 $OWN $KEY",
		"eval return(redis.call('get',KEYS[1])) 1 $KEY", "eval redis.call('del',KEYS[1]) 1 $KEY", "eval return(redis.call('get',ARGV[1])) 1 $OWN $KEY", "eval return(redis.call('keys','*')) 0", "eval redis.call('select',0)return(redis.call('get',KEYS[1])) 1 $KEY",
	},
	"eval_ro":    {"eval_ro return(redis.call('get',KEYS[1])) 1 $KEY", "eval_ro return(redis.call('get',ARGV[1])) 0 $KEY"},
	"evalsha":    {"script load return(redis.call('get',KEYS[1])); evalsha $REPLY 1 $KEY"},
	"evalsha_ro": {"script load return(redis.call('get',KEYS[1])); evalsha_ro $REPLY 1 $KEY"},
	"script":     {"script flush"},
	"function":   {"function flush", "function list"},

	"lmpop":       {"lmpop 1 $KEY left", "lmpop 2 $OWN $KEY left"},
	"zmpop":       {"zmpop 1 $KEY min", "zmpop 2 $OWN $KEY min"},
	"blmpop":      {"blmpop 1 1 $KEY left", "blmpop 1 2 $OWN $KEY left"},
	"bzmpop":      {"bzmpop 1 1 $KEY min", "bzmpop 1 2 $OWN $KEY min"},
	"blmove":      {"blmove $KEY $OWN left left 1", "blmove $OWN $KEY left left 1"},
	"bitop":       {"bitop or $KEY $OWN", "bitop or $OWN $KEY"},
	"xread":       {"xread streams $KEY 0", "xread block 1 streams $OWN $KEY 0 0"},
	"xreadgroup":  {"xreadgroup group g c streams $KEY >", "xreadgroup group g c block 1 streams $KEY >"},
	"sintercard":  {"sintercard 1 $KEY", "sintercard 2 $OWN $KEY"},
	"zintercard":  {"zintercard 1 $KEY", "zintercard 2 $OWN $KEY"},
	"zunion":      {"zunion 1 $KEY", "zunion 2 $OWN $KEY"},
	"zinter":      {"zinter 1 $KEY", "zinter 2 $OWN $KEY"},
	"zunionstore": {"zunionstore $KEY 1 $OWN", "zunionstore $OWN 1 $KEY", "zunionstore $KEY 1 $KEY"},
	"zinterstore": {"zinterstore $KEY 1 $OWN", "zinterstore $OWN 1 $KEY"},
	"zdiffstore":  {"zdiffstore $KEY 1 $OWN", "zdiffstore $OWN 1 $KEY"},
	"zrangestore": {"zrangestore $KEY $OWN 0 -1", "zrangestore $OWN $KEY 0 -1"},
	"copy":        {"copy $KEY $OWN replace", "copy $OWN $KEY replace", "set $OWN x; copy $OWN k db 2 replace; copy $OWN $KEY db 0 replace"},
	"zdiff":       {"zdiff 1 $KEY", "zdiff 2 $OWN $KEY"},

	"keys":      {"keys $PREFIX*", "keys *k*"},
	"scan":      {"scan 0 count 1000", "scan 0 match $PREFIX* count 1000"},
	"randomkey": {strings.Repeat("randomkey;", 20) + "randomkey"},
	"dbsize":    {"dbsize"},
	"flushdb":   {"flushdb", "select 0; flushdb", "select 10; flushdb"},
	"flushall":  {"flushall"},

	"select":   {"select 0; get $KEY; keys *", "select 2; get k; del k; keys *", "select 10; get k; del k; keys *"},
	"reset":    {"reset; get $KEY; keys *"},
	"auth":     {"auth wrong; get $KEY"},
	"hello":    {"hello 2 auth default wrong; get $KEY"},
	"readonly": {"readonly; get $KEY; keys *"},
	"multi":    {"multi; get $KEY; exec", "multi; select 0; get $KEY; del $KEY; keys *; exec"},
	"exec":     {"watch $KEY; multi; set $KEY x; exec"},
	"wait":     {"set $KEY x; wait 0 1"},
	"waitaof":  {"set $KEY x; waitaof 0 0 1"},

	"sentinel":   {"sentinel masters", "sentinel sentinels $PREFIX"},
	"subscribe":  {"subscribe __keyevent@2__:set"},
	"psubscribe": {"psubscribe *"},
	"ssubscribe": {"ssubscribe $PREFIX"},
	"publish":    {"publish $PREFIX x"},
	"spublish":   {"spublish $PREFIX x"},
	"pubsub":     {"pubsub channels", "pubsub numpat"},

	"client":  {"client list", "client info"},
	"slowlog": {"slowlog get -1"},
	"latency": {"latency latest"},
	"command": {"command count"},
	"config":  {"config get *"},
	"info":    {"info everything"},
	"echo":    {"echo x"},
}

// commandsWithoutInput take no arguments, so they are sent as they are.
var commandsWithoutInput = strings.Fields("discard unwatch ping quit readwrite time role monitor unsubscribe punsubscribe sunsubscribe")

// keyExamples derives examples from the positions of a command's keys. Each has a foreign key in one
// position and a key of the scope in the others.
func keyExamples(cmd *command.Command) (examples []string) {
	count := max(cmd.Arity, -cmd.Arity, cmd.KeyArgs.First+1)
	if cmd.KeyArgs.Last < 0 {
		count += cmd.KeyArgs.Step // a second key
	}
	numbers := make([][]byte, count)
	for i := range numbers {
		numbers[i] = []byte(strconv.Itoa(i))
	}
	positions, _ := cmd.Keys(numbers)
	for _, foreign := range positions {
		args := slices.Repeat([]string{"1"}, count)
		args[0] = cmd.Name
		for _, position := range positions {
			i, _ := strconv.Atoi(string(position))
			if args[i] = "$OWN"; string(position) == string(foreign) {
				args[i] = "$KEY"
			}
		}
		examples = append(examples, strings.Join(args, " "))
	}
	return examples
}

func TestNoCommandReachesAKeyOutsideTheScope(t *testing.T) {
	t.Parallel()
	names := []string{"config/web/../k", "../10/k", "/../2/k"}
	for _, key := range foreignKeys {
		names = append(names, client.DecodeName(key))
	}
	forEachRestrictedToken(t, nodetest.RedisTokens, (*sharedNode).plantDatabaseCanaries, func(t *testing.T, n *sharedNode, text string, check func(request, response string)) {
		n.DialAs(t, nodetest.AdminToken).Want("config set slowlog-log-slower-than 0", "+OK", "get 2/k"+canary, canary, "config set slowlog-log-slower-than -1", "+OK")
		for _, name := range command.Names() {
			cmd, _ := command.Find([]byte(name))
			examples, isDerived := commandExamples[name], false
			switch {
			case slices.Contains(commandsWithoutInput, name):
				examples = []string{name}
			case examples == nil && cmd.KeyArgs.First > 0 && cmd.Flags&command.MovableKeys == 0:
				examples, isDerived = keyExamples(cmd), true
			}
			if len(examples) == 0 {
				t.Errorf("add %s to commandExamples, or to commandsWithoutInput", name)
			}
			for _, example := range examples {
				inputs := []string{""}
				switch {
				case strings.Contains(example, "$PREFIX"):
					inputs = foreignPrefixes
				case isDerived && name != "get" && name != "set": // all commands encode names in the same way
					inputs = []string{"10/k", "config/webx/k"}
				case strings.Contains(example, "$KEY"):
					inputs = names
				}
				c := n.DialAs(t, text)
				for _, input := range inputs {
					replies := nodetest.RunExample(c, example, "$KEY", input, "$PREFIX", input, "$OWN", "config/web/own")
					check(example+" with "+input, strings.Join(replies, "\n"))
					isForeign := text != nodetest.ShopToken && !strings.HasPrefix(input, "config/web/")
					mustFail := isForeign && strings.Contains(example, "$KEY") && !strings.ContainsAny(example, ";(")
					if mustFail && !strings.HasPrefix(replies[0], "-NOPERM") && !strings.HasPrefix(replies[0], "-CROSSSLOT") {
						t.Errorf("%s with %s: got %s, want NOPERM; if the arguments are invalid, add the command to commandExamples", example, input, replies[0])
					}
				}
				_ = c.Close()
			}
		}
	})
}

func TestNoCommandLeavesItsScopeWithinADatabase(t *testing.T) {
	t.Parallel()
	n := runShared(t, "admin "+nodetest.AdminToken+"\nwrite "+nodetest.WebToken+" prefix=9/web:\n")
	n.createDatabase(t, head.Settings{})
	admin := n.DialAs(t, nodetest.AdminToken)
	admin.Want("select 9", "+OK", "mset other "+canary+" "+canary+" 1", "+OK", "watch other "+canary, "+OK")
	_ = admin.SetDeadline(time.Time{}) // it stays open during all examples
	for _, name := range command.Names() {
		cmd, _ := command.Find([]byte(name))
		examples := commandExamples[name]
		if examples == nil && cmd.KeyArgs.First > 0 {
			examples = keyExamples(cmd)
		}
		for _, example := range examples {
			for _, commands := range []string{example, "multi;" + example + ";exec"} {
				c := n.DialAs(t, nodetest.WebToken)
				got := strings.Join(nodetest.RunExample(c, commands, "$KEY", "other", "$PREFIX", "", "$OWN", "web:own"), " ")
				mustFail := strings.Contains(example, "$KEY") && !strings.ContainsAny(commands, ";(")
				if strings.Contains(got, canary) || mustFail && !strings.HasPrefix(got, "-NOPERM") {
					t.Errorf("%s: got %.200s", commands, got)
				}
				_ = c.Close()
			}
		}
	}
	admin.Want("multi", "+OK", "get other", "+QUEUED", "exec", canary)
}

func TestAScopedTokenUsesItsOwnKeysOverRedis(t *testing.T) {
	t.Parallel()
	const plainToken = "token-for-plain-keys"
	n := runShared(t, nodetest.RedisTokens+"write "+plainToken+" prefix=config/\n")
	n.plantDatabaseCanaries(t)
	n.DialAs(t, plainToken).Want("get config/k", "-NOPERM the keys of this token are in no Redis database...")
	n.DialAs(t, nodetest.ShopToken).Want("set k mine", "+OK", "keys *", "k", "dbsize", ":1", "randomkey", "k", "select 1", "+OK",
		"select 0", "-NOPERM this token can access only database 1...", "script flush", "-NOPERM...", "reset", "+RESET", "get k", "-NOAUTH...")
	n.awaitWriteBacks(t)
	if got := n.DialAs(t, nodetest.ShopToken).Do("info", "keyspace"); strings.Count(got, "keys=") != 1 || !strings.Contains(got, "db1:keys=1,") {
		t.Errorf("INFO: got %s, want only database 1", got)
	}
	n.DialRedis(t).Want("hello 2 auth default "+nodetest.ShopToken, "server...", "get k", "mine")
	n.DialRedis(t).Want("auth "+nodetest.AdminToken, "+OK", "select 1", "+OK", "get k", "mine")

	site := n.DialAs(t, nodetest.WebToken)
	site.Want("mset config/web/a 1 config/k 2", "-NOPERM The token web can access only keys that start with 0/config/web/, which are in Redis database 0.", "dbsize", ":0", "randomkey", "$-1",
		"mset config/web/a 1 config/web/b 2", "+OK", "keys *", "config/web/a config/web/b", "keys 2/*", "", "select 1", "-NOPERM...", "select 0", "+OK")
	n.awaitWriteBacks(t) // DBSIZE counts the records of a part of a database
	site.Want("dbsize", ":2")
	cursor, first, _ := strings.Cut(site.Do("scan", "0", "count", "1"), " ")
	if rest := site.Do("scan", cursor); first != "config/web/a" || rest != "0 config/web/b" {
		t.Errorf("SCAN: got %s and %s", first, rest)
	}
	site.Want("rename config/web/a config/k", "-NOPERM...", "rename config/k config/web/a", "-NOPERM...", "get config/web/a", "1")
	site.Want("flushall", "+OK", "keys *", "")
	n.awaitWriteBacks(t)
	site.Want("dbsize", ":0")
	n.DialAs(t, nodetest.ShopToken).Want("dbsize", ":1")

	n.DialAs(t, nodetest.MonitorToken).Want("info server", "# Server...", "config get appendonly", "appendonly yes", "client setname exporter", "+OK", "dbsize", "-NOPERM...")
}

func TestAScopedTokenSeesAndClosesOnlyClientsInItsScope(t *testing.T) {
	t.Parallel()
	const neighbourToken = "token-of-database-ten"
	n := runShared(t, nodetest.SharedTokens+"write "+neighbourToken+" db=10\n")
	admin, neighbour, shop := n.DialAs(t, nodetest.AdminToken), n.DialAs(t, neighbourToken), n.DialAs(t, nodetest.ShopToken)
	admin.Want("config set slowlog-log-slower-than 0", "+OK")
	n.DialAs(t, nodetest.ShopToken)
	neighbour.Want("get "+canary, "$-1")
	if got := shop.Do("client", "list"); strings.Count(got, "\n") != 2 || strings.Count(got, "user=shop") != 2 {
		t.Errorf("CLIENT LIST: got %s, want the two connections of the shop", got)
	}
	if got := shop.Do("slowlog", "get", "-1"); strings.Contains(got, canary) {
		t.Errorf("SLOWLOG GET shows a command of another database: %s", got)
	}
	shop.Want("client kill type normal", ":1", "client kill "+neighbour.LocalAddr().String(), "-ERR No such client", "slowlog reset", "+OK")
	neighbour.Want("ping", "+PONG")
	if got := admin.Do("slowlog", "get", "-1"); !strings.Contains(got, canary) || strings.Contains(got, nodetest.ShopToken) {
		t.Errorf("SLOWLOG GET as admin: got %s, want the neighbour's command and no token", got)
	}
}
