package redisjson

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/internal/redis/resp"
)

var parseCases = []struct {
	form       Form
	body, want string
}{
	{Single, "\ufeff [ \"SET\" ,\r\n\"\", true ]\n", `["SET" "" "true"]`},
	{Single, `["X",9223372036854775807,-1.50,1e21]`, `["X" "9223372036854775807" "-1.50" "1e21"]`},
	{Single, `["X","a\",]\\","\ud83d\udc0d"," null "]`, `["X" "a\",]\\" "🐍" " null "]`},
	{Single, `["X",{"base64":"/wA="},{"base64":""}]`, `["X" "\xff\x00" ""]`},
	{Single, `["X",{"base64":"/wA=","size":2}]`, "argument 1 must be"},
	{Single, `["X",{"base64":"!"}]`, "argument 1 must be"},
	{Single, `["X",1,{}]`, "argument 2 must be"},
	{Single, `["X",[1]]`, "argument 1 must be"},
	{Pipeline, `[["A"],["B",null]]`, `["A"]argument 1 must be`},
	{Single, ``, "it is not JSON"},
	{Single, `["A"]["B"]`, "it is not JSON"},
	{Single, "[\"\xff\"]", "it is not UTF-8"},
	{Single, `[["A"]]`, "command 1 is not an array"},
	{Pipeline, `["A"]`, "command 1 is not an array"},
	{Pipeline, `[["A"],[ ]]`, "command 2 is not an array"},
	{Pipeline, `[["A"],["B"`, "it is not JSON"},
	{Transaction, `[]`, "it is not an array"},
	{Transaction, `{"a":["A"]}`, "it is not an array"},
}

func TestParse(t *testing.T) {
	for _, c := range parseCases {
		got := ""
		commands, err := Parse([]byte(c.body), c.form)
		for err == nil && commands.Left > 0 {
			var args [][]byte
			if args, err = commands.Next().Args(); err == nil {
				got += fmt.Sprintf("%q", args)
			}
		}
		if err != nil {
			got += err.Error()
		}
		if !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.body, got, c.want)
		}
	}
}

func TestLargeArgumentsDoNotPointIntoTheBody(t *testing.T) {
	value := strings.Repeat("x", resp.SmallWord+1)
	body := []byte(`["ECHO","` + value + `"]`)
	commands, _ := Parse(body, Single)
	args, err := commands.Next().Args()
	clear(body)
	if err != nil || string(args[1]) != value {
		t.Errorf("the argument has changed with the body, error %v", err)
	}
}

// FuzzParse compares the commands with those that encoding/json finds.
func FuzzParse(f *testing.F) {
	for _, c := range parseCases {
		f.Add([]byte(c.body), c.form == Single)
	}
	f.Fuzz(func(t *testing.T, body []byte, isSingle bool) {
		form := Pipeline
		array := bytes.TrimPrefix(body, []byte("\ufeff"))
		if isSingle {
			form = Single
			array = fmt.Appendf(nil, "[%s]", array)
		}
		commands, err := Parse(body, form)
		if err != nil {
			return
		}
		var want [][]any
		decoder := json.NewDecoder(bytes.NewReader(array))
		decoder.UseNumber()
		if err := decoder.Decode(&want); err != nil || len(want) != commands.Left {
			t.Fatalf("got %d commands, want %d, %v", commands.Left, len(want), err)
		}
		for _, wantArgs := range want {
			command := commands.Next()
			args, err := command.Args()
			isScalar := true
			for i, arg := range wantArgs {
				switch arg.(type) {
				case string, json.Number, bool:
					if err == nil && string(args[i]) != fmt.Sprint(arg) {
						t.Errorf("got argument %q, want %q", args[i], arg)
					}
				default:
					isScalar = false
				}
			}
			if command.Count != len(wantArgs) || isScalar && err != nil {
				t.Errorf("got %d arguments and error %v, want %v", command.Count, err, wantArgs)
			}
		}
	})
}
