package readme

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Mode is how a block is run.
type Mode int

const (
	Foreground Mode = iota // one command after another
	Background             // each command in the background
	Eventually             // retry each command until its output matches
	Skip                   // do not run it
)

// directives maps each directive to the settings of the next block. "on NAME" and "file NAME" are
// parsed separately.
var directives = map[string]Block{
	"background":       {Mode: Background},
	"eventually":       {Mode: Eventually},
	"fresh":            {Fresh: true},
	"fresh background": {Fresh: true, Mode: Background},
	"skip":             {Mode: Skip},
}

// Block is a console block, or a file.
type Block struct {
	Line     int // line of its fence, from 1
	Mode     Mode
	Fresh    bool   // stop background commands first, and use a new empty directory
	On       string // the kind of machine that it is for; empty means the reader's machine
	Commands []Command
	File     string // name of the file; empty: a console block
	Text     string // content of the file
}

// Command is one command of a block.
type Command struct {
	Line       int    // from 1
	Text       string // without " &" and the exit comment
	Background bool
	Exit       int      // expected exit code
	Output     []string // expected lines, without empty ones at the end
}

var (
	directivePattern = regexp.MustCompile(`^<!--\s*readme:\s*(.*?)\s*-->$`)
	fileName         = regexp.MustCompile(`^file ([\w.-]+)$`)
	exitComment      = regexp.MustCompile(`\s+# exit (\d+)$`)
)

// Parse returns the console blocks and files of a markdown text, in order. The package
// documentation describes the format and the errors.
func Parse(markdown string) ([]Block, error) {
	var blocks []Block
	lines := strings.Split(markdown, "\n")
	var next Block // set by the last directive
	directiveLine := 0
	for i := 0; i < len(lines); i++ {
		line := strings.TrimSpace(lines[i])
		if found := directivePattern.FindStringSubmatch(line); found != nil {
			b, ok := directives[found[1]]
			if machine, is := strings.CutPrefix(found[1], "on "); is {
				b.On = machine
				ok = true
			}
			if file := fileName.FindStringSubmatch(found[1]); file != nil {
				b.File = file[1]
				ok = true
			}
			if !ok || directiveLine != 0 {
				return nil, fmt.Errorf("line %d: %s: unknown, or a second one before a block", i+1, line)
			}
			next = b
			directiveLine = i + 1
			continue
		}
		fence, info, ok := parseFence(line)
		if !ok {
			continue
		}
		end := i + 1
		for end < len(lines) && !closesFence(lines[end], fence) {
			end++
		}
		if end == len(lines) {
			return nil, fmt.Errorf("line %d: the block has no end", i+1)
		}
		if next.File != "" {
			next.Line = i + 1
			next.Text = strings.Join(lines[i+1:end], "\n") + "\n"
			blocks = append(blocks, next)
			next = Block{}
			directiveLine = 0
		} else if info == "console" {
			b := next
			b.Line = i + 1
			var err error
			b.Commands, err = parseCommands(lines[i+1:end], i+2)
			if err != nil {
				return nil, err
			}
			for c := range b.Commands {
				b.Commands[c].Background = b.Commands[c].Background || b.Mode == Background
			}
			blocks = append(blocks, b)
			next = Block{}
			directiveLine = 0
		} else if directiveLine != 0 {
			return nil, fmt.Errorf("line %d: the comment stands before a block that is not console", directiveLine)
		}
		i = end
	}
	if directiveLine != 0 {
		return nil, fmt.Errorf("line %d: no block follows the comment", directiveLine)
	}
	return blocks, nil
}

// parseFence splits a line that opens a fenced block into the fence and the first word after it.
func parseFence(line string) (fence, info string, ok bool) {
	rest := strings.TrimLeft(line, "`")
	fence = line[:len(line)-len(rest)]
	info, _, _ = strings.Cut(strings.TrimSpace(rest), " ")
	return fence, info, len(fence) >= 3
}

func closesFence(line, fence string) bool {
	line = strings.TrimSpace(line)
	return strings.HasPrefix(line, fence) && strings.Trim(line, "`") == ""
}

// parseCommands parses the lines of a block. first is the line number of the first.
func parseCommands(lines []string, first int) ([]Command, error) {
	var commands []Command
	for i := 0; i < len(lines); i++ {
		line := strings.TrimRight(lines[i], " \t\r")
		text, ok := strings.CutPrefix(line, "$ ")
		if !ok {
			if len(commands) == 0 {
				return nil, fmt.Errorf(`line %d: %q stands before the first command ("$ ")`, first+i, line)
			}
			c := &commands[len(commands)-1]
			c.Output = append(c.Output, line)
			continue
		}
		c := Command{Line: first + i}
		for strings.HasSuffix(text, `\`) && i+1 < len(lines) {
			i++
			next := strings.TrimRight(lines[i], " \t\r")
			text += "\n" + strings.TrimPrefix(next, "> ")
		}
		if found := exitComment.FindStringSubmatch(text); found != nil {
			code, err := strconv.Atoi(found[1])
			if err != nil || code > 255 {
				return nil, fmt.Errorf("line %d: exit code %s, want 0 to 255", c.Line, found[1])
			}
			c.Exit = code
			text = strings.TrimSuffix(text, found[0])
		}
		c.Text, c.Background = strings.CutSuffix(text, " &")
		commands = append(commands, c)
	}
	if len(commands) == 0 {
		return nil, fmt.Errorf("line %d: a console block without a command", first-1)
	}
	for i := range commands {
		commands[i].Output = trimEmptyEnd(commands[i].Output)
	}
	return commands, nil
}

func trimEmptyEnd(lines []string) []string {
	for len(lines) > 0 && lines[len(lines)-1] == "" {
		lines = lines[:len(lines)-1]
	}
	return lines
}

// MatchesOutput reports whether the output of a command is as shown.
func MatchesOutput(printed string, shown []string) bool {
	return matchLines(outputLines(printed), shown)
}

// containsOutput reports whether the shown lines are somewhere in the output.
func containsOutput(printed string, shown []string) bool {
	return matchLines(outputLines(printed), slices.Concat([]string{"..."}, shown, []string{"..."}))
}

func matchLines(printed, shown []string) bool {
	if len(shown) == 0 {
		return len(printed) == 0
	}
	if shown[0] == "..." {
		for skip := range len(printed) + 1 {
			if matchLines(printed[skip:], shown[1:]) {
				return true
			}
		}
		return false
	}
	return len(printed) > 0 && matchLine(printed[0], shown[0]) && matchLines(printed[1:], shown[1:])
}

func matchLine(printed, shown string) bool {
	parts := strings.Split(shown, "...")
	for p := range parts {
		parts[p] = regexp.QuoteMeta(parts[p])
	}
	return regexp.MustCompile(`^(?s:` + strings.Join(parts, `.*`) + `)$`).MatchString(printed)
}

// outputLines returns the lines of an output, without carriage returns, trailing blanks and empty
// lines at the end.
func outputLines(printed string) []string {
	lines := strings.Split(strings.ReplaceAll(printed, "\r", ""), "\n")
	for i := range lines {
		lines[i] = strings.TrimRight(lines[i], " \t")
	}
	return trimEmptyEnd(lines)
}
