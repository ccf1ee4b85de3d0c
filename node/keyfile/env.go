package keyfile

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// envName matches valid shell variable names.
var envName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)

// envComment matches the start of a comment after an unquoted value.
var envComment = regexp.MustCompile(`[\s\p{Zs}]#`)

// readEnv reads the variables of a .env file. It does not expand $, because only some dotenv
// libraries do. If a variable is set several times, the last value wins, as in a shell.
func (p *pass) readEnv() error {
	type assignment struct {
		name, value string
		line        int
	}
	var all []assignment
	lastLine := make(map[string]int) // by name
	rest := strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(p.text))
	endsWithCR := linesEndingWithCR(p.text)
	for line := 1; rest != ""; {
		name, value, after, err := nextVariable(rest)
		if err != nil {
			return errorAt(line, "%v", err)
		}
		if name != "" {
			all = append(all, assignment{name, value, line})
			lastLine[name] = line
		}
		consumed := rest[:len(rest)-len(after)]
		inQuotes := strings.Count(strings.TrimSuffix(consumed, "\n"), "\n") // line breaks
		if inQuotes > 0 && (p.isCRFile || slices.Contains(endsWithCR[line-1:][:inQuotes], true)) {
			p.notes.add(line, `%s; write \r in double quotes to keep a carriage return`, lineBreakNote)
		}
		line += strings.Count(consumed, "\n")
		rest = after
	}
	for _, a := range all {
		if last := lastLine[a.name]; last != a.line {
			p.notes.add(a.line, "this value of %.80q is skipped, because line %d sets the variable again", a.name, last)
		} else if err := p.emit(a.line, Entry{Key: a.name, Value: []byte(a.value)}); err != nil {
			return err
		}
	}
	return nil
}

// linesEndingWithCR reports for each line break of text whether it is CRLF or CR, as opposed to LF.
func linesEndingWithCR(text []byte) (withCR []bool) {
	for i, c := range text {
		if c == '\r' || c == '\n' && (i == 0 || text[i-1] != '\r') {
			withCR = append(withCR, c == '\r')
		}
	}
	return withCR
}

// nextVariable reads one line, or more if the value is in quotes. The name is empty if the line has
// no variable.
func nextVariable(text string) (name, value, rest string, err error) {
	line, after, _ := strings.Cut(text, "\n")
	trimmed := strings.TrimSpace(line)
	if trimmed == "" || strings.HasPrefix(trimmed, "#") {
		return "", "", after, nil
	}
	name, value, isSet := strings.Cut(line, "=")
	if words := strings.Fields(name); len(words) == 2 && words[0] == "export" {
		name = words[1]
	}
	name = strings.TrimSpace(name)
	if !isSet || name == "" || strings.ContainsAny(name, " \t\"'") {
		return "", "", "", fmt.Errorf("%.80q is not NAME=VALUE", trimmed)
	}
	start := strings.TrimLeft(value, " \t")
	if start == "" || start[0] != '"' && start[0] != '\'' {
		if comment := envComment.FindStringIndex(value); comment != nil {
			value = value[:comment[0]]
		}
		return name, strings.TrimSpace(value), after, nil
	}
	quoted := text[len(line)-len(start)+1:]
	value, quoted, err = cutQuoted(quoted, start[0])
	if err != nil {
		return "", "", "", err
	}
	behind, after, _ := strings.Cut(quoted, "\n")
	if behind = strings.TrimSpace(behind); behind != "" && !strings.HasPrefix(behind, "#") {
		return "", "", "", fmt.Errorf("unexpected %.80q after the quoted value; "+
			"expected a comment or the end of the line", behind)
	}
	return name, value, after, nil
}

// cutQuoted splits text at the closing quote. Inside double quotes, it also decodes backslash
// escapes.
func cutQuoted(text string, quote byte) (value, rest string, err error) {
	var b strings.Builder
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == quote:
			return b.String(), text[i+1:], nil
		case c != '\\' || quote == '\'' || i+1 == len(text):
			b.WriteByte(c)
		default:
			i++
			if at := strings.IndexByte("nrt\"\\$`", text[i]); at >= 0 {
				b.WriteByte("\n\r\t\"\\$`"[at])
			} else {
				b.WriteString(text[i-1 : i+1])
			}
		}
	}
	return "", "", errors.New("the quoted value has no closing quote")
}

// envWriter formats variables so that shells and dotenv libraries parse them identically.
type envWriter struct{ names map[string]string } // maps each variable to its key

// format returns the line for an entry. A key that is not a variable name is converted: db/host is
// DB_HOST.
func (w *envWriter) format(e Entry) (string, error) {
	name := e.Key
	if !envName.MatchString(name) {
		name = strings.ToUpper(strings.Map(func(c rune) rune {
			if c < utf8.RuneSelf && envName.MatchString("_"+string(c)) {
				return c
			}
			return '_'
		}, name))
	}
	if !envName.MatchString(name) {
		name = "_" + name
	}
	if other, taken := w.names[name]; taken {
		return "", fmt.Errorf("%q and %q both map to the variable %s; export them separately", other, e.Key, name)
	}
	if w.names == nil {
		w.names = make(map[string]string)
	}
	w.names[name] = e.Key
	// A reader removes a byte-order mark at the start of a line.
	if !utf8.Valid(e.Value) || bytes.ContainsAny(e.Value, "\x00\r") || bytes.Contains(e.Value, []byte("\n\uFEFF")) {
		return "", fmt.Errorf("the value of %q contains bytes that a variable cannot store; use --format json", e.Key)
	}
	if !bytes.ContainsRune(e.Value, '\'') {
		return name + "='" + string(e.Value) + "'\n", nil
	}
	escaped := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "`", "\\`").Replace(string(e.Value))
	return name + `="` + escaped + "\"\n", nil
}
