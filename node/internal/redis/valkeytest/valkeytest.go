package valkeytest

import (
	"bufio"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// Replay passes each command of a recording to execute and compares the replies. It calls reset to
// delete all keys. It fails the test if the recording has fewer than minCommands commands.
func Replay(t *testing.T, path string, minCommands int, reset func(), execute func(args [][]byte) resp.Reply) {
	t.Helper()
	file, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	var command string
	var reply []string
	commands := 0
	check := func() {
		if command == "" {
			return
		}
		commands++
		got := Show(execute(Split(t, command)))
		want := strings.Join(reply, "\n")
		start, isPrefix := strings.CutSuffix(want, "...")
		if got != want && !(isPrefix && strings.HasPrefix(got, start)) {
			t.Errorf("%s: got %s, want %s", command, got, want)
		}
		command = ""
		reply = nil
	}
	lines := bufio.NewScanner(file)
	for lines.Scan() {
		line := lines.Text()
		next, isCommand := strings.CutPrefix(line, "> ")
		switch {
		case isCommand:
			check()
			command = next
		case line == "":
			check()
			reset()
		case !strings.HasPrefix(line, "#"):
			reply = append(reply, line)
		}
	}
	check()
	if lines.Err() != nil || commands < minCommands {
		t.Errorf("%s has %d commands, want %d: %v", path, commands, minCommands, lines.Err())
	}
}

// Show formats a reply as redis-cli --no-raw prints it.
func Show(r resp.Reply) string { return show(r, "") }

func show(r resp.Reply, indent string) string {
	switch r.Kind {
	case resp.Status:
		return string(r.Text)
	case resp.Error:
		return "(error) " + string(r.Text)
	case resp.Integer, resp.Boolean:
		return fmt.Sprintf("(integer) %d", r.Integer)
	case resp.Null, resp.NullArray:
		return "(nil)"
	case resp.Bulk, resp.Double, resp.BigNumber, resp.Verbatim:
		return quote(r.Text)
	}
	if len(r.Items) == 0 {
		return "(empty array)"
	}
	width := len(strconv.Itoa(len(r.Items)))
	var lines []string
	for i, item := range r.Items {
		number := fmt.Sprintf("%*d) ", width, i+1)
		lines = append(lines, number+show(item, indent+strings.Repeat(" ", len(number))))
	}
	return strings.Join(lines, "\n"+indent)
}

func quote(text []byte) string {
	var quoted strings.Builder
	for _, c := range text {
		if one := strconv.QuoteToASCII(string(rune(c))); c < 0x80 && !strings.HasPrefix(one, `"\x`) {
			quoted.WriteString(one[1 : len(one)-1])
		} else {
			fmt.Fprintf(&quoted, `\x%02x`, c)
		}
	}
	return `"` + quoted.String() + `"`
}

// Split splits a command into arguments as redis-cli does.
func Split(t *testing.T, line string) [][]byte {
	t.Helper()
	args, balanced := resp.SplitLine([]byte(line))
	if !balanced {
		t.Fatalf("%s: unbalanced quotes", line)
	}
	return args
}
