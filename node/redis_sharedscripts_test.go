package node

import (
	"crypto/sha1"
	"fmt"
	"strings"
	"testing"
)

func TestAScriptRunsThroughAnyNode(t *testing.T) {
	t.Parallel()
	a, b, c := runThree(t, Config{})
	loader, user, other := a.dialZero(t), b.dialZero(t), c.dialZero(t)
	user.want("select 9", "OK")
	const noScript = "-NOSCRIPT No matching script. Please use EVAL."
	var hashes []string
	for i := range 4 {
		source := fmt.Sprintf("redis.call('get',KEYS[1]) return %d", i)
		hashes = append(hashes, fmt.Sprintf("%x", sha1.Sum([]byte(source))))
		if got := loader.do("script", "load", source); got != hashes[i] {
			t.Fatalf("got %s, want %s", got, hashes[i])
		}
	}
	user.want("evalsha "+strings.ToUpper(hashes[0])+" 1 k", "0")
	user.wantExec("[1]", "evalsha "+hashes[1]+" 1 k")
	late := fmt.Sprintf("%x", sha1.Sum([]byte("return(7)")))
	user.want("script exists "+late+" x "+hashes[3], "[0 0 1]")
	user.send("evalsha "+late+" 0", "evalsha_ro "+hashes[2]+" 1 k")
	user.wantNext(noScript)
	user.wantNext("2")
	loader.want("eval return(7) 0", "7")
	user.want("evalsha "+late+" 0", "7")

	other.want("script flush", "OK")
	for _, client := range []databaseClient{loader, user, other} {
		client.want("script exists "+strings.Join(hashes, " "), "[0 0 0 0]")
		client.want("evalsha "+late+" 0", noScript)
	}
}
