package api

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/protocol7/snakes/node/docs"
)

// problem describes the errors with a status and a code. The code is the end of their type.
type problem struct {
	Status      int
	Code        string
	Description string
}

// problems and meanings are the texts of the reference, node/docs/api.md, about errors, headers and
// fields, for the OpenAPI document. meanings has those of headers and fields, by the title of their
// table and their name, such as "Members.self". Links are relative to the reference.
var problems, meanings = readReference(docs.API)

// headerTable is the title of the table of headers.
const headerTable = "Response headers"

// typeLink is the link behind a field to the table of its own fields.
var typeLink = regexp.MustCompile(`, \[\w+\]\(#\w+\)$`)

func readReference(page string) (problems []problem, meanings map[string]string) {
	meanings = make(map[string]string)
	title := ""
	for line := range strings.Lines(page) { // Git may end them in another way on Windows
		if strings.HasPrefix(line, "#") {
			title = strings.Trim(line, "# \r\n")
			continue
		}
		cells := strings.Split(strings.Trim(line, "| \r\n"), " | ")
		if status, err := strconv.Atoi(cells[0]); err == nil && len(cells) == 3 {
			problems = append(problems, problem{status, strings.Trim(cells[1], "`"), cells[2]})
		} else if len(cells) == 2 {
			meanings[title+"."+strings.Trim(cells[0], "`")] = typeLink.ReplaceAllString(cells[1], "")
		}
	}
	return problems, meanings
}
