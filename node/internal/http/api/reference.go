package api

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/protocol7/snakes/node/docs"
)

// problem describes one kind of error response. Code is the last part of its type URI.
type problem struct {
	Status      int
	Code        string
	Description string
}

// problems and meanings hold the descriptions that the OpenAPI document takes from the API
// reference, node/docs/reference/api.md. meanings describes headers and JSON fields, indexed by table title
// and name, such as "Members.self". Links in the descriptions are relative to the reference.
var problems, meanings = readReference(docs.API)

// headerTable is the title of the table of headers.
const headerTable = "Response headers"

// typeLink matches the link from a field to the table of its type.
var typeLink = regexp.MustCompile(`, \[\w+\]\(#\w+\)$`)

func readReference(page string) (problems []problem, meanings map[string]string) {
	meanings = make(map[string]string)
	title := ""
	for line := range strings.Lines(page) { // Git may use CRLF line endings on Windows
		if strings.HasPrefix(line, "#") {
			title = strings.Trim(line, "# \r\n")
			continue
		}
		cells := strings.Split(strings.Trim(line, "| \r\n"), " | ")
		if status, err := strconv.Atoi(cells[0]); err == nil && len(cells) == 3 {
			problems = append(problems, problem{status, strings.Trim(cells[1], "`"), cells[2]})
		} else if len(cells) == 2 {
			for name := range strings.SplitSeq(cells[0], ", ") {
				meanings[title+"."+strings.Trim(name, "`?")] = typeLink.ReplaceAllString(cells[1], "")
			}
		}
	}
	return problems, meanings
}

// crossReference matches a description that refers to the field of the same name in another type.
var crossReference = regexp.MustCompile(`^As in \[(\w+)\]\(#\w+\)$`)

// describeField returns the description of a JSON field, or "" if the reference has none.
func describeField(typeName, field string) string {
	meaning := meanings[typeName+"."+field]
	if other := crossReference.FindStringSubmatch(meaning); other != nil {
		return meanings[other[1]+"."+field]
	}
	return meaning
}
