package reference

import (
	"regexp"
	"strings"
)

// Header returns the first two lines of a table.
func Header(columns ...string) string {
	return Row(columns...) + strings.Repeat("|---", len(columns)) + "|\n"
}

// Row returns one line of a table, whose cells are in Markdown.
func Row(cells ...string) string {
	line := "|"
	for _, cell := range cells {
		line += " " + strings.ReplaceAll(cell, "|", `\|`) + " |"
	}
	return line + "\n"
}

// Code returns the words as a comma-separated list of code spans.
func Code(words ...string) string {
	if len(words) == 0 {
		return ""
	}
	return "`" + strings.Join(words, "`, `") + "`"
}

// literal matches quoted commands, flags, environment variables, routes, URLs and mail addresses.
var literal = regexp.MustCompile(
	`\B'[^']+'\B|\B-o json|\B--?[a-z][a-z-]*|\$?SNAKES_\w+|/-/[\w-]+|\w+://[\w/:.]*\w|[\w/]+@[\w.]*\w`)

// Sentence converts a plain text of the program to a sentence in Markdown.
func Sentence(text string) string {
	text = strings.Join(strings.Fields(text), " ")
	if text == "" {
		return ""
	}
	text = literal.ReplaceAllStringFunc(text, func(found string) string { return Code(strings.Trim(found, "'")) })
	return strings.ToUpper(text[:1]) + strings.TrimSuffix(text[1:], ".") + "."
}
