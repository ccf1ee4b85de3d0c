package osinfo

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestOnlyOpenSocketsAreVisited(t *testing.T) {
	const table = `  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 0100007F:2328 00000000:0000 0A 00000000:00000000 00:00000000 00000000   998        0 1 1 0 100 0 0 10 0
   1: 0100007F:2328 0100007F:A0A0 01 00000000:00000000 00:00000000 00000000   998        0 2 1 0 20 4 30 10 -1
   2: 0100007F:A0A1 0100007F:2328 06 00000000:00000000 03:00001770 00000000     0        0 0 3 0
   3: 0100007F:A0A0 0100007F:2328 01 00000000:00000000 00:00000000 00000000    33        0 3 1 0 20 4 30 10 -1
`
	if binary.NativeEndian.Uint16([]byte{0, 1}) == 1 {
		t.Skip("the table is of a machine with the other order of bytes")
	}
	const v6 = `  sl  local_address remote_address st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 0000000000000000FFFF00000100007F:0050 00000000000000000000000001000000:0051 01 0:0 0:0 0 7 0 4
`
	var got []string
	err := visitTable(strings.NewReader(table+v6), func(s Socket) bool {
		got = append(got, fmt.Sprint(s))
		return true
	})
	want := []string{
		"{127.0.0.1:9000 0.0.0.0:0 998}", "{127.0.0.1:9000 127.0.0.1:41120 998}",
		"{127.0.0.1:41120 127.0.0.1:9000 33}", "{127.0.0.1:80 [::1]:81 7}",
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
	if visitTable(strings.NewReader("0: 7F:2328 0100007F:A0A0 01 0:0 0:0 0 7 0 4\n"), nil) == nil {
		t.Error("an invalid address was accepted")
	}
}
