package api

import (
	"bytes"
	"flag"
	"fmt"
	"maps"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/docs"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/internal/http/wire"
	"github.com/protocol7/snakes/node/token"
)

var update = flag.Bool("update", false, "write the tables of node/docs/reference/api.md")

// The tables of the reference are written by: go test ./node/internal/http/api -run Reference -update
func TestTheReferenceIsWhatTheRoutesSay(t *testing.T) {
	want := reference(t)
	if *update {
		if err := os.WriteFile("../../../docs/reference/api.md", want, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if docs.API != string(want) {
		t.Error("node/docs/reference/api.md is not what the routes say; write it with: go test ./node/internal/http/api -run Reference -update")
	}
}

func TestTheReferenceIsReadWithAnyEndsOfLines(t *testing.T) {
	found, described := readReference(strings.ReplaceAll(docs.API, "\n", "\r\n"))
	if len(problems) == 0 || !slices.Equal(found, problems) || !maps.Equal(described, meanings) {
		t.Errorf("with those of Windows: got %v and %v", found, described)
	}
}

// reference returns the manual page with its prose unchanged and its tables of requests and fields
// regenerated.
func reference(t *testing.T) []byte {
	introduction, _, _ := strings.Cut(docs.API, "\n## ")
	_, rest, _ := strings.Cut(docs.API, "\n## Errors\n")
	errorsAndHeaders, _, _ := strings.Cut(rest, "\n### ")
	b := bytes.NewBufferString(introduction)
	shared := sharedParameters()
	writeSharedParameters(b, shared)
	section := ""
	var above []string // the cells of the previous row
	for i := range routes {
		r := &routes[i]
		if r.Section != section {
			section = r.Section
			above = nil
			fmt.Fprintf(b, "\n## %s\n\n| request | description | parameters and headers | responses | errors |\n|---|---|---|---|---|\n", section)
		}
		if r.hasKeyParameter() {
			continue
		}
		cells := routeCells(r, shared)
		if above != nil && len(r.Responses) > 1 && cells[3] == above[3] && r.Description == routes[i-1].Description {
			b.WriteString(tableRow(cells[0], r.Summary, cells[2], "as above", cells[4]))
		} else {
			b.WriteString(tableRow(cells...))
		}
		above = cells
	}
	b.WriteString("\n## Errors\n" + errorsAndHeaders)
	writeTypes(t, b)
	return b.Bytes()
}

// sharedParameters returns the parameters and headers that the reference describes only once,
// because several of its requests give them the same description. Each name occurs once.
func sharedParameters() (shared []Parameter) {
	uses := make(map[string]int)
	for _, r := range routes {
		if r.hasKeyParameter() {
			continue
		}
		for _, p := range slices.Concat(r.Query, r.Header) {
			uses[describeParameter(p)]++
			nameTaken := slices.ContainsFunc(shared, func(s Parameter) bool { return s.Name == p.Name })
			if uses[describeParameter(p)] == 2 && !nameTaken {
				shared = append(shared, p)
			}
		}
	}
	return shared
}

func describeParameter(p Parameter) string {
	text := "`" + p.Name + "`: " + p.Description
	if p.Required {
		text += " (required)"
	}
	return text
}

func writeSharedParameters(b *bytes.Buffer, shared []Parameter) {
	b.WriteString("\n## Common parameters\n\nWhere a request below only names a parameter, it has this meaning:\n\n")
	for _, p := range shared {
		fmt.Fprintf(b, "- %s\n", describeParameter(p))
	}
}

func tableRow(cells ...string) string { return "| " + strings.Join(cells, " | ") + " |\n" }

// routeCells returns the request, description, parameters, responses and errors of a route.
func routeCells(r *Route, shared []Parameter) []string {
	request := "`" + r.Methods[0] + " " + strings.NewReplacer("{key}", "KEY", "{member}", "NAME-OR-ID", "{number}", "NUMBER").Replace(r.Path) + "`"
	if twin := map[string]string{web.KeyPath: valuePath, lockPath: lockByKeyPath}[r.Path]; findRoute(r.Methods[0], twin) != nil {
		request += "<br>or `" + r.Methods[0] + " " + twin + "?key=KEY`"
	}
	if r.Role > token.None {
		request += "<br>" + r.Role.String()
	}
	does := r.Summary
	if r.Description != "" {
		does += ". " + r.Description
	}
	var given, answers, errors []string
	for _, p := range slices.Concat(r.Query, r.Header) {
		text := describeParameter(p)
		if slices.ContainsFunc(shared, func(s Parameter) bool { return describeParameter(s) == text }) {
			text = "`" + p.Name + "`"
		}
		given = append(given, text)
	}
	for _, a := range r.Responses {
		text := fmt.Sprint(a.Status, ": ", a.Description)
		if a.Body != nil && a.Body.Value != nil {
			text += linkTo(reflect.TypeOf(a.Body.Value))
		}
		answers = append(answers, text)
	}
	if r.Body != nil && r.Body.Value != nil {
		given = append(given, "body"+linkTo(reflect.TypeOf(r.Body.Value)))
	}
	for _, p := range r.problems() {
		isImplied := p.Code == "not-ready" && r.Role > token.None // as the introduction says
		if slices.Contains(r.Errors, p.Code) && !isImplied {
			errors = append(errors, fmt.Sprintf("%d `%s`", p.Status, p.Code))
		}
	}
	return []string{request, does, strings.Join(given, "<br>"), strings.Join(answers, "<br>"), strings.Join(errors, "<br>")}
}

// structIn returns the struct that a type holds, nil if there is none.
func structIn(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice || t.Kind() == reflect.Map {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || t.PkgPath() == "time" {
		return nil
	}
	return t
}

// linkTo returns a link to the fields of a type, if it has some.
func linkTo(t reflect.Type) string {
	is := structIn(t)
	if is == nil {
		return ""
	}
	return fmt.Sprintf(", [%s](#%s)", schemaName(is), strings.ToLower(schemaName(is)))
}

// writeTypes writes a table of fields for each type that occurs in a request or response.
func writeTypes(t *testing.T, b *bytes.Buffer) {
	var types []reflect.Type
	add := func(holder reflect.Type) {
		if is := structIn(holder); is != nil && !slices.Contains(types, is) {
			types = append(types, is)
		}
	}
	for i := range routes {
		if body := routes[i].Body; body != nil && body.Value != nil {
			add(reflect.TypeOf(body.Value))
		}
		for _, a := range routes[i].Responses {
			for _, name := range a.Header {
				if meanings[headerTable+"."+name] == "" {
					t.Errorf("node/docs/reference/api.md does not say what the header %s means", name)
				}
			}
			if a.Body != nil && a.Body.Value != nil {
				add(reflect.TypeOf(a.Body.Value))
			}
		}
	}
	add(reflect.TypeFor[wire.Problem]())
	for i := 0; i < len(types); i++ { // it grows
		writeFields(t, b, types[i])
		for _, f := range fieldsOf(types[i]) {
			add(f.Type)
		}
	}
}

// writeFields writes the table of one type. Adjacent fields with the same cross-reference share a row.
func writeFields(t *testing.T, b *bytes.Buffer, holder reflect.Type) {
	typeName := schemaName(holder)
	fmt.Fprintf(b, "\n### %s\n\n| field | meaning |\n|---|---|\n", typeName)
	var rows [][]string
	for _, f := range fieldsOf(holder) {
		if described := describeField(typeName, f.Name); described == "" || crossReference.MatchString(described) {
			t.Errorf("node/docs/reference/api.md does not say what the field %s of %s means", f.Name, typeName)
		}
		name := "`" + f.Name + "`"
		if f.Optional {
			name = "`" + f.Name + "?`"
		}
		meaning := meanings[typeName+"."+f.Name] + linkTo(f.Type)
		if last := len(rows) - 1; last >= 0 && rows[last][1] == meaning && crossReference.MatchString(meaning) {
			rows[last][0] += ", " + name
		} else {
			rows = append(rows, []string{name, meaning})
		}
	}
	for _, row := range rows {
		b.WriteString(tableRow(row...))
	}
}

func TestOpenAPIResolvesCrossReferences(t *testing.T) {
	want := meanings["StoredToken.role"]
	if got := describeField("RevokedToken", "role"); got != want || want == "" {
		t.Errorf("got %q, want %q", got, want)
	}
	if regexp.MustCompile(`"As in \w+"`).Match(openAPIDocument()) {
		t.Error("the OpenAPI document has a cross-reference instead of a description")
	}
}
