package redisjson

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"iter"
	"unicode/utf8"

	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// Commands holds the commands of a request that have not been taken yet.
type Commands struct {
	rest []byte
	// Left is their number.
	Left int
}

// Parse validates a request body and returns its commands, which keep body. The error is meant for the client.
func Parse(body []byte, form Form) (Commands, error) {
	body = bytes.TrimPrefix(body, []byte("\ufeff")) // editors on Windows add a byte order mark
	if !utf8.Valid(body) {
		return Commands{}, errors.New(`it is not UTF-8; send binary data as {"base64":"..."}`)
	}
	if !json.Valid(body) {
		return Commands{}, fmt.Errorf("it is not JSON (%w)", json.Unmarshal(body, new(struct{})))
	}
	all := Commands{rest: bytes.TrimSpace(body)}
	if form != Single {
		all.rest = elementsOf(all.rest)
	}
	for command, rest := cutValue(all.rest); len(command) > 0; command, rest = cutValue(rest) {
		all.Left++
		if name, _ := cutValue(elementsOf(command)); len(name) == 0 || name[0] != '"' {
			return Commands{}, fmt.Errorf("command %d is not an array that starts with a command name", all.Left)
		}
	}
	if all.Left == 0 {
		return Commands{}, errors.New("it is not an array with at least one command")
	}
	return all, nil
}

// Names yields the names of the commands, without taking them.
func (c Commands) Names() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for array, rest := cutValue(c.rest); len(array) > 0; array, rest = cutValue(rest) {
			if !yield(Command{JSON: elementsOf(array)}.Name()) {
				return
			}
		}
	}
}

// Command is a command that has not been decoded yet.
type Command struct {
	// JSON has the arguments, including the name, and Count is their number.
	JSON  []byte
	Count int
}

// Next takes the next command. Left must be positive.
func (c *Commands) Next() Command {
	var array []byte
	array, c.rest = cutValue(c.rest)
	c.Left--
	command := Command{JSON: elementsOf(array)}
	for arg, rest := cutValue(command.JSON); len(arg) > 0; arg, rest = cutValue(rest) {
		command.Count++
	}
	return command
}

// Name decodes only the name of the command.
func (c Command) Name() []byte {
	text, _ := cutValue(c.JSON)
	return decodeArg(text)
}

// Args decodes the arguments. As with resp.Reader, only those up to resp.SmallWord may point into the input.
func (c Command) Args() ([][]byte, error) {
	args := make([][]byte, 0, c.Count)
	for text, rest := cutValue(c.JSON); len(text) > 0; text, rest = cutValue(rest) {
		arg := decodeArg(text)
		if arg == nil {
			return nil, fmt.Errorf(`argument %d must be a string, a number, a boolean or {"base64":"..."}`, len(args))
		}
		args = append(args, arg)
	}
	return args, nil
}

// decodeArg returns the bytes of a JSON value, or nil if the value cannot be an argument.
func decodeArg(text []byte) []byte {
	switch {
	case text[0] == '[', text[0] == 'n':
		return nil
	case text[0] == '{':
		var binary struct{ Base64 []byte }
		_, otherFields := cutValue(text[1 : len(text)-1])
		if len(otherFields) > 0 || json.Unmarshal(text, &binary) != nil {
			return nil
		}
		return binary.Base64
	case bytes.IndexByte(text, '\\') >= 0:
		// Parse has validated the string, except that half of a surrogate pair becomes U+FFFD.
		unescaped, _ := jsontext.AppendUnquote(make([]byte, 0, len(text)), text)
		return unescaped
	case text[0] == '"':
		text = text[1 : len(text)-1]
	}
	if len(text) > resp.SmallWord {
		return bytes.Clone(text) // a stored value would otherwise keep the whole body in memory
	}
	return text[:len(text):len(text)]
}

// elementsOf returns the text between the brackets of a valid JSON value, or nil if that is not an array.
func elementsOf(value []byte) []byte {
	if value[0] != '[' {
		return nil
	}
	return value[1 : len(value)-1]
}

// cutValue splits a comma-separated list of valid JSON values after the first one, which is empty if there is none.
// Unlike jsontext.Decoder, it neither validates again nor allocates.
func cutValue(list []byte) (first, rest []byte) {
	depth := 0
	isInString := false
	for i := 0; i < len(list); i++ {
		switch c := list[i]; {
		case c == '\\':
			i++
		case c == '"':
			isInString = !isInString
		case isInString:
		case c == '[', c == '{':
			depth++
		case c == ']', c == '}':
			depth--
		case c == ',' && depth == 0:
			return bytes.TrimSpace(list[:i]), list[i+1:]
		}
	}
	return bytes.TrimSpace(list), nil
}
