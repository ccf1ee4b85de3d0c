package lua

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// directive is a conversion specification of string.format, such as %-5.2f.
type directive struct {
	flags     string
	width     int
	precision int // -1 if absent
	verb      byte
}

// stringFormat implements the subset of C's sprintf that Lua 5.1 supports.
func stringFormat(c Call) []Value {
	format := c.text(0)
	out := buffer{machine: c.Machine}
	for arg := 1; ; {
		text, rest, found := strings.Cut(format, "%")
		if out.write(text); !found {
			return one(out.String())
		}
		if strings.HasPrefix(rest, "%") {
			out.write("%")
			format = rest[1:]
			continue
		}
		if arg >= len(c.Args) {
			c.failArg(arg, "no value")
		}
		c.Work(slowSteps)
		var d directive
		if d, format = c.parseDirective(rest); d.verb == 'q' {
			writeQuoted(&out, c.text(arg))
		} else {
			out.write(c.formatArgument(d, arg))
		}
		arg++
	}
}

// parseDirective parses the directive that follows a percent sign, and returns the remaining text.
func (c Call) parseDirective(text string) (d directive, rest string) {
	n := c.countWhile(text, func(b byte) bool { return strings.IndexByte("-+ #0", b) >= 0 })
	if n > 5 {
		c.Failf("invalid format (repeated flags)")
	}
	d.flags = text[:n]
	text = text[n:]
	d.precision = -1
	size := func() (value int) {
		n := c.countWhile(text, isDigit)
		if n > 2 {
			c.Failf("invalid format (width or precision too long)")
		}
		value, _ = strconv.Atoi("0" + text[:n])
		text = text[n:]
		return value
	}
	d.width = size()
	if strings.HasPrefix(text, ".") {
		text = text[1:]
		d.precision = size()
	}
	if text == "" || strings.IndexByte("cdiuoxXeEfgGqs", text[0]) < 0 {
		c.Failf("invalid option '%%%s' to 'format'", text[:min(1, len(text))])
	}
	d.verb = text[0]
	return d, text[1:]
}

func (c Call) formatArgument(d directive, i int) string {
	switch d.verb {
	case 'c':
		return d.pad(byteString(byte(c.integer(i))))
	case 's':
		text := c.text(i)
		if d.precision >= 0 {
			text = text[:min(d.precision, len(text))]
		}
		return d.pad(text)
	case 'd', 'i':
		n := Integer(c.number(i))
		if n == 0 && d.precision == 0 {
			return d.pad(d.positiveSign()) // Go would omit the sign along with the digits.
		}
		return d.without("#").sprintf('d', n)
	case 'u':
		return d.without("+ #").sprintf('d', unsigned(c.number(i)))
	case 'o', 'x', 'X':
		n := unsigned(c.number(i))
		if n == 0 {
			d = d.without("#")
		}
		return d.without("+ ").sprintf(d.verb, n)
	}
	return d.formatFloat(c.number(i))
}

// unsigned converts n as C does on amd64.
func unsigned(n float64) uint64 {
	if n >= 1<<63 {
		return uint64(Integer(n-(1<<63))) ^ 1<<63
	}
	return uint64(Integer(n))
}

func (d directive) formatFloat(n float64) string {
	if !math.IsInf(n, 0) && !math.IsNaN(n) {
		if d.precision < 0 {
			d.precision = 6
		}
		return d.sprintf(d.verb, n)
	}
	text := formatNumber(n)
	if text[0] != '-' {
		text = d.positiveSign() + text
	}
	if d.verb == 'E' || d.verb == 'G' {
		text = strings.ToUpper(text)
	}
	return d.pad(text)
}

// positiveSign returns the text that precedes a number that is not negative.
func (d directive) positiveSign() string {
	for _, sign := range []string{"+", " "} {
		if strings.Contains(d.flags, sign) {
			return sign
		}
	}
	return ""
}

// without removes flags that C ignores for a verb but Go does not.
func (d directive) without(flags string) directive {
	for _, flag := range flags {
		d.flags = strings.ReplaceAll(d.flags, string(flag), "")
	}
	return d
}

func (d directive) sprintf(verb byte, v any) string {
	if d.precision < 0 {
		return fmt.Sprintf("%"+d.flags+"*"+string(verb), d.width, v)
	}
	return fmt.Sprintf("%"+d.flags+"*.*"+string(verb), d.width, d.precision, v)
}

// pad pads text with spaces. Unlike package fmt, it counts bytes instead of characters.
func (d directive) pad(text string) string {
	padding := strings.Repeat(" ", max(d.width-len(text), 0))
	if strings.Contains(d.flags, "-") {
		return text + padding
	}
	return padding + text
}

// writeQuoted writes s as a Lua string literal.
func writeQuoted(out *buffer, s string) {
	const special = "\"\\\n\r\x00"
	escapes := [len(special)]string{`\"`, `\\`, "\\\n", `\r`, `\000`}
	out.write(`"`)
	for {
		n := out.machine.countWhile(s, func(c byte) bool { return strings.IndexByte(special, c) < 0 })
		if out.write(s[:n]); n == len(s) {
			break
		}
		out.write(escapes[strings.IndexByte(special, s[n])])
		s = s[n+1:]
	}
	out.write(`"`)
}
