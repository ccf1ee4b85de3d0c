package keyfile

import (
	"fmt"
	"slices"
)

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
	// IsLoss is set if data is affected, and not only the layout of the file.
	IsLoss bool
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
	list []Note
	held []Note // the notes on the entry that is being read
}

func (n *notes) add(line int, isLoss bool, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	hasText := func(note Note) bool { return note.Text == text }
	if len(n.list) >= maxNotes && !slices.ContainsFunc(n.list, hasText) {
		text = "further parts of the file are ignored or changed, too many to list"
	}
	i := slices.IndexFunc(n.list, hasText)
	if i < 0 {
		i = len(n.list)
		n.list = append(n.list, Note{Line: line, Text: text})
	}
	n.list[i].Count++
	n.list[i].IsLoss = n.list[i].IsLoss || isLoss
}

// hold records a loss in the entry that is being read, until release decides whether it matters.
func (n *notes) hold(line int, format string, args ...any) { n.holdNote(line, true, format, args...) }

// holdNote is like hold for a note that need not be a loss.
func (n *notes) holdNote(line int, isLoss bool, format string, args ...any) {
	n.held = append(n.held, Note{Line: line, Text: fmt.Sprintf(format, args...), IsLoss: isLoss})
}

// release adds the held notes, or discards them if their entry is not going to be imported.
func (n *notes) release(isImported bool) {
	for i := 0; isImported && i < len(n.held); i++ {
		n.add(n.held[i].Line, n.held[i].IsLoss, "%s", n.held[i].Text)
	}
	n.held = nil
}
