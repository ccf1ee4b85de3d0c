package resp

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"
)

var limits = Limits{Value: 100 << 10, Command: 300 << 10}

// readAll parses all of src. It returns each command as its quoted arguments or as "rejected", and
// the final error.
func readAll(src io.Reader, l Limits) (commands []string, err error) {
	r := NewReader(src, l)
	for {
		args, err := r.Next()
		refusal := new(Refusal)
		switch {
		case errors.As(err, &refusal):
			commands = append(commands, "rejected")
		case err != nil:
			return commands, err
		case args != nil:
			commands = append(commands, fmt.Sprintf("%q", args))
		default:
			if err := r.Fill(); err != nil {
				return commands, err
			}
		}
	}
}

// frame returns a command as client libraries send it.
func frame(args ...string) string {
	text := fmt.Sprintf("*%d\r\n", len(args))
	for _, w := range args {
		text += fmt.Sprintf("$%d\r\n%s\r\n", len(w), w)
	}
	return text
}

// sizes surround the thresholds at which a Reader stores an argument differently.
var sizes = []int{0, 1, 20, minBuffer - 30, minBuffer - 2, minBuffer, 5000, maxBuffer - 2, maxBuffer, maxBuffer + 1, 50_000, 100 << 10}

func TestCommandsOfAnySizeSurviveFragmentation(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 20 {
		var sent strings.Builder
		var want []string
		for range 1 + random.IntN(40) {
			args := make([]string, 1+random.IntN(3))
			for i := range args {
				args[i] = strings.Repeat(string(rune('a'+random.IntN(26))), sizes[random.IntN(1+random.IntN(len(sizes)))])
			}
			sent.WriteString(frame(args...))
			want = append(want, fmt.Sprintf("%q", args))
		}
		for name, src := range map[string]io.Reader{
			"unfragmented": strings.NewReader(sent.String()),
			"in halves":    iotest.HalfReader(strings.NewReader(sent.String())),
			"by bytes":     iotest.OneByteReader(strings.NewReader(sent.String())),
			"with EOF":     iotest.DataErrReader(strings.NewReader(sent.String())),
		} {
			if got, err := readAll(src, limits); !slices.Equal(got, want) || err != io.EOF {
				t.Fatalf("%s: got %.200q, %v; want %.200q", name, got, err, want)
			}
		}
	}
}

// The commands of a batch are executed after all of them have been parsed.
func TestArgumentsStayValidUntilTheNextFill(t *testing.T) {
	sent := frame("set", "a", "1") + frame("get", "a") + "get b\r\n"
	r := NewReader(strings.NewReader(sent+frame("x")), limits)
	var got [][]byte
	for len(got) < 7 {
		args, err := r.Next()
		if err == nil && args == nil {
			err = r.Fill()
		}
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, args...)
	}
	if text := string(bytes.Join(got, []byte(" "))); text != "set a 1 get a get b" {
		t.Errorf("got %s", text)
	}
}

func TestInlineCommandsAreSplitAsInRedis(t *testing.T) {
	for line, want := range map[string][]string{
		"ping":                           {"ping"},
		"  set\tuser:1   ann  ":          {"set", "user:1", "ann"},
		`set a "two words"`:              {"set", "a", "two words"},
		`set a "\x00\xfF\n\r\t\b\a\"\\"`: {"set", "a", "\x00\xff\n\r\t\b\a\"\\"},
		`set a "\xg0\x1"`:                {"set", "a", "xg0x1"},
		`set a 'it\'s \n'`:               {"set", "a", `it's \n`},
		`set a ""`:                       {"set", "a", ""},
		`set pre"fix "`:                  {"set", "prefix "},
	} {
		got, err := readAll(strings.NewReader("\r\n"+line+"\r\n"+line+"\n"), limits)
		if text := fmt.Sprintf("%q", want); err != io.EOF || !slices.Equal(got, []string{text, text}) {
			t.Errorf("%s: got %s, %v; want %s twice", line, got, err, text)
		}
	}
}

func TestMalformedInputIsAProtocolError(t *testing.T) {
	for sent, want := range map[string]string{
		"*x\r\n":                        "invalid multibulk length",
		"*1048577\r\n":                  "invalid multibulk length",
		"*99999999999999999999\r\n":     "invalid multibulk length",
		"*" + strings.Repeat("1", 1000): "invalid multibulk length",
		"*1\n$1\n":                      "", // incomplete, but not malformed
		"*1\r\nfoo\r\n":                 "expected '$', got 'f'",
		"*1\r\n$-1\r\n":                 "invalid bulk length",
		"*1\r\n$x\r\n":                  "invalid bulk length",
		"*1\r\n$2000000000\r\n":         "invalid bulk length",
		"*1\r\n$1\r\nabc":               "bulk string is longer",
		`set a "x` + "\r\n":             "unbalanced quotes",
		`set a "x"y` + "\r\n":           "unbalanced quotes",
		strings.Repeat("a", 100<<10):    "too big inline request",
	} {
		got, err := readAll(strings.NewReader(frame("ping")+sent), limits)
		wrong, isMalformed := errors.AsType[*ProtocolError](err)
		if len(got) != 1 || want == "" && err != io.EOF || want != "" && (!isMalformed || !strings.HasPrefix(wrong.Problem, want)) {
			t.Errorf("%.40q: got %q, %v; want a ping and %q", sent, got, err, want)
		}
	}
}

// The reader has a separate path for short numbers.
func TestNumbersInHeadersAreParsedLikeStrconv(t *testing.T) {
	const characters, limit = "0019999-+/: \r", 9_000_000
	random := rand.New(rand.NewPCG(1, 0))
	for range 100_000 {
		text := make([]byte, random.IntN(10))
		for i := range text {
			text[i] = characters[random.IntN(len(characters))]
		}
		r := Reader{buffer: fmt.Appendf(nil, "$%s\r\nrest", text)}
		got, isComplete, err := r.readNumber("invalid", limit)
		want, wantErr := strconv.Atoi(string(text))
		if isValid := wantErr == nil && want <= limit; isComplete != isValid || (err == nil) != isValid {
			t.Fatalf("%q: got %t and %v", text, isComplete, err)
		}
		if rest := string(r.buffer[r.at:]); isComplete && (got != want || rest != "rest") {
			t.Fatalf("%q: got %d, followed by %q", text, got, rest)
		}
	}
}

func TestOversizedCommandsAreSkipped(t *testing.T) {
	long, many := strings.Repeat("x", 100<<10+1), slices.Repeat([]string{strings.Repeat("x", 10<<10)}, 40)
	sent := frame("set", "a", long) + frame("get", "a") + frame(many...) + frame("get", "b") + frame(slices.Repeat([]string{""}, 20_000)...) + "ping\r\n"
	for name, src := range map[string]io.Reader{"unfragmented": strings.NewReader(sent), "by bytes": iotest.OneByteReader(strings.NewReader(sent))} {
		got, err := readAll(src, limits)
		if want := []string{"rejected", `["get" "a"]`, "rejected", `["get" "b"]`, "rejected", `["ping"]`}; !slices.Equal(got, want) || err != io.EOF {
			t.Errorf("%s: got %.200q, %v; want %q", name, got, err, want)
		}
	}
}

func TestUnauthenticatedClientsAreLimitedToShortCommands(t *testing.T) {
	for sent, want := range map[string]string{
		frame("auth", "secret"):          "",
		"*11\r\n":                        "unauthenticated multibulk length",
		"*2\r\n$4\r\nauth\r\n$16385\r\n": "unauthenticated bulk length",
		strings.Repeat("a", 16<<10+1):    "too big inline request",
	} {
		r := NewReader(strings.NewReader(sent), limits)
		r.Stranger = true
		var args [][]byte
		var err error
		for args == nil && err == nil {
			if args, err = r.Next(); args == nil && err == nil {
				err = r.Fill()
			}
		}
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%.30q: got %q, %v; want %q", sent, args, err, want)
		}
	}
}

func TestMemoryIsReservedBeforeItIsUsed(t *testing.T) {
	var reserved []int64
	full := errors.New("no memory")
	r := NewReader(strings.NewReader(frame("set", "a", strings.Repeat("x", 16<<10-100))+frame("set", "a", strings.Repeat("x", 50_000))+
		frame("mset", strings.Repeat("x", 90_000), strings.Repeat("x", 90_000))+frame("ping")), limits)
	r.Reserve = func(n int64) error {
		if reserved = append(reserved, n); len(reserved) == 3 {
			return full
		}
		return nil
	}
	var got []string
	for len(got) < 4 {
		args, err := r.Next()
		switch {
		case errors.Is(err, full):
			got = append(got, "rejected")
		case err != nil:
			t.Fatal(err)
		case args != nil:
			got = append(got, string(args[0]))
		default:
			if err := r.Fill(); err != nil {
				t.Fatal(err)
			}
		}
	}
	if text := fmt.Sprint(got, reserved); text != "[set set rejected ping] [50100 90068 90068]" {
		t.Errorf("got %s", text)
	}
}

// A client can declare more than it sends.
func TestADeclaredLengthAllocatesNothing(t *testing.T) {
	big := Limits{Value: maxLength, Command: maxLength}
	for _, sent := range []string{"*1048576\r\n$1\r\nx\r\n", "*1\r\n$500000000\r\nxyz"} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		if _, err := readAll(strings.NewReader(sent), big); err != io.EOF {
			t.Error(err)
		}
		runtime.ReadMemStats(&after)
		if took := after.TotalAlloc - before.TotalAlloc; took > 100<<10 {
			t.Errorf("%q took %d bytes", sent, took)
		}
	}
}

// FuzzReader checks that fragmentation of the input does not change the result.
func FuzzReader(f *testing.F) {
	for _, seed := range []string{
		frame("set", "a", "1") + "get a\r\n", "*0\r\n*-1\r\n\r\nping\r\n", "*1\r\n$2000\r\n" + strings.Repeat("x", 2000) + "\r\nget \"a\\x00\"\n",
		"*2\r\n$3\r\nget\r\n$1\r\n", "*1\r\n$101\r\n" + strings.Repeat("y", 101) + "\r\nping\n", "*1\r\n$1\r\nab", "'", strings.Repeat("a ", 9000) + "\n",
	} {
		f.Add([]byte(seed), uint64(1))
	}
	f.Fuzz(func(t *testing.T, sent []byte, seed uint64) {
		small := Limits{Value: 5000, Command: 20_000}
		want, wantErr := readAll(bytes.NewReader(sent), small)
		got, err := readAll(fragmented{bytes.NewReader(sent), rand.New(rand.NewPCG(seed, 0))}, small)
		if !slices.Equal(got, want) || fmt.Sprint(err) != fmt.Sprint(wantErr) {
			t.Errorf("fragmented: got %q, %v; unfragmented: %q, %v", got, err, want, wantErr)
		}
	})
}

// fragmented returns its input in reads of random length.
type fragmented struct {
	io.Reader
	random *rand.Rand
}

func (p fragmented) Read(b []byte) (int, error) {
	return p.Reader.Read(b[:min(len(b), 1+p.random.IntN(3000))])
}

func BenchmarkNext(b *testing.B) {
	sent := []byte(strings.Repeat(frame("SET", "user:12345", "some value of usual length"), 100))
	b.SetBytes(int64(len(sent)))
	b.ReportAllocs()
	src := bytes.NewReader(sent)
	r := NewReader(src, limits)
	for b.Loop() {
		src.Reset(sent)
		for count := 0; count < 100; {
			args, err := r.Next()
			if args != nil {
				count++
			} else if err == nil {
				err = r.Fill()
			}
			if err != nil {
				b.Fatal(err)
			}
		}
	}
}
