package keyfile

import "fmt"

// maxNotes limits the number of distinct notes, because every line could have a different unknown
// field.
const maxNotes = 100

// lineBreakNote describes the one change that both CSV and .env files make to a quoted value.
const lineBreakNote = "a CRLF or CR line break inside quotes is imported as LF"

// Note describes a part of a file that is left out or changed.
type Note struct {
	Line  int // of the first occurrence
	Text  string
	Count int // of all occurrences
}

// String returns the line and the text. The caller adds the name of the file.
func (n Note) String() string {
	if n.Count > 1 {
		return fmt.Sprintf("line %d: %s (%d times)", n.Line, n.Text, n.Count)
	}
	return fmt.Sprintf("line %d: %s", n.Line, n.Text)
}

// notes collects notes, and merges those with the same text.
type notes struct {
	list   []Note
	byText map[string]int // indexes into list
}

func (n *notes) add(line int, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	i, known := n.byText[text]
	if !known && len(n.list) >= maxNotes {
		text = "further parts of the file are ignored or changed, too many to list"
		i, known = n.byText[text]
	}
	if !known {
		if n.byText == nil {
			n.byText = make(map[string]int)
		}
		i = len(n.list)
		n.byText[text] = len(n.list)
		n.list = append(n.list, Note{Line: line, Text: text})
	}
	n.list[i].Count++
}
