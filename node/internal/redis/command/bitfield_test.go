package command

import (
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/internal/redis/valkeytest"
)

func runBitCommand(t *testing.T, entry *Entry, line string) resp.Reply {
	t.Helper()
	args := valkeytest.Split(t, line)
	c, found := Find(args[0])
	if !found {
		t.Fatalf("%s is not registered", args[0])
	}
	return c.Apply(entry, args, time.Now())
}

func TestBitfield(t *testing.T) {
	for _, row := range []struct{ before, command, reply, after string }{
		{"", "bitfield k get u8 0", "1) (integer) 0", ""},
		{"", "bitfield k set u8 #1 65 get u4 8", "1) (integer) 0\n2) (integer) 4", "\x00A"},
		{"\xff", "bitfield_ro k get i8 0 get u8 4", "1) (integer) -1\n2) (integer) 240", "\xff"},
		{"\xff", "bitfield k incrby u8 0 2", "1) (integer) 1", "\x01"},
		{"\x01", "bitfield k overflow sat set u8 0 -1", "1) (integer) 1", "\xff"},
		{"", "bitfield k overflow fail incrby u2 8 4", "1) (nil)", "\x00\x00"},
		{"A", "bitfield k set u8 0 65", "1) (integer) 65", "A"},
		{"A", "bitfield k", "(empty array)", "A"},
		{"A", "bitfield k set u8 0 1 get u64 0", "(error) ERR Invalid bitfield type", "A"},
		{"A", "bitfield k get u8 #536870912", "(error) ERR bit offset", "A"},
		{"A", "bitfield k set u8 0", "(error) ERR syntax error", "A"},
		{"A", "bitfield k set u8 793 1", "(error) " + CodeTooLarge, "A"},
		{"A", "bitfield_ro k incrby u8 0 1", "(error) ERR BITFIELD_RO only supports", "A"},
	} {
		original := []byte(row.before)
		entry := &Entry{Exists: row.before != "", Value: original, MaxValue: 100}
		got := valkeytest.Show(runBitCommand(t, entry, row.command))
		if !strings.HasPrefix(got, row.reply) || string(entry.Value) != row.after || entry.Changed != (row.before != row.after) {
			t.Errorf("%s on %q: got %s and %+v, want %s and %q", row.command, row.before, got, entry, row.reply, row.after)
		}
		if string(original) != row.before {
			t.Errorf("%s modified the value in place", row.command)
		}
	}
}

// The expected replies are those of Valkey 9.1.
func TestBitRangeEdgeCases(t *testing.T) {
	for line, want := range map[string]string{
		"bitpos k 0 -1 -9":   "(integer) 0",
		"bitcount k -1 -9":   "(integer) 0",
		"bitcount k 0 x y":   "(error) ERR syntax error",
		"bitpos k 1 x 0 y":   "(error) ERR value is not an integer or out of range",
		"bitpos k 1 x 0 y z": "(error) ERR syntax error",
	} {
		if got := valkeytest.Show(runBitCommand(t, &Entry{Exists: true, Value: []byte("A")}, line)); got != want {
			t.Errorf("%s: got %s, want %s", line, got, want)
		}
	}
}

func TestBitfieldKeepsTheTTL(t *testing.T) {
	expiry := time.Now().Add(time.Hour)
	entry := &Entry{Exists: true, Value: []byte("A"), ExpiresAt: expiry}
	if runBitCommand(t, entry, "bitfield k incrby u8 0 1"); !entry.Changed || !entry.ExpiresAt.Equal(expiry) {
		t.Errorf("got %+v, want a changed value that expires at %v", entry, expiry)
	}
}

// The reference computes with unbounded integers.
func TestBitfieldIncrementsMatchExactArithmetic(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	operand := func() int64 {
		return []int64{0, 1, -1, math.MaxInt64, math.MinInt64, int64(random.Uint64())}[random.IntN(6)] >> max(random.IntN(96)-32, 0)
	}
	for range 20_000 {
		kind, width := "i", 1+random.IntN(64)
		size := new(big.Int).Lsh(big.NewInt(1), uint(width))
		low := new(big.Int).Neg(new(big.Int).Rsh(size, 1))
		if width < 64 && random.IntN(2) == 0 {
			kind, low = "u", big.NewInt(0)
		}
		high := new(big.Int).Add(low, size)
		high.Sub(high, big.NewInt(1))
		wrap := func(n *big.Int) *big.Int { return n.Add(n.Mod(n.Sub(n, low), size), low) }

		start, increment, mode := operand(), operand(), []string{"wrap", "sat", "fail"}[random.IntN(3)]
		sum := new(big.Int).Add(wrap(big.NewInt(start)), big.NewInt(increment))
		want := ""
		switch isAbove, isBelow := sum.Cmp(high) > 0, sum.Cmp(low) < 0; {
		case mode == "fail" && (isAbove || isBelow):
			want = "(nil)"
		case mode == "sat" && isAbove:
			want = fmt.Sprint("(integer) ", high)
		case mode == "sat" && isBelow:
			want = fmt.Sprint("(integer) ", low)
		default:
			want = fmt.Sprint("(integer) ", wrap(sum))
		}
		field := fmt.Sprintf("%s%d %d", kind, width, random.IntN(20))
		line := fmt.Sprintf("bitfield k set %s %d overflow %s incrby %s %d", field, start, mode, field, increment)
		if got := valkeytest.Show(runBitCommand(t, &Entry{}, line).Items[1]); got != want {
			t.Fatalf("%s: got %s, want %s", line, got, want)
		}
	}
}
