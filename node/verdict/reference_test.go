package verdict

import (
	"go/ast"
	"go/token"
	"strings"
	"testing"

	"github.com/protocol7/snakes/test/support/reference"
)

func TestReferencePageIsCurrent(t *testing.T) {
	var codes strings.Builder
	isDeclared := make(map[string]bool)
	inspectSource(t, func(n ast.Node, at token.Position) {
		switch n := n.(type) {
		case *ast.GenDecl:
			if subject, found := strings.CutPrefix(n.Doc.Text(), "Codes for "); found {
				title := strings.TrimSuffix(reference.Sentence(subject), ".")
				codes.WriteString("\n### " + title + "\n\n" + reference.Header("Code", "Meaning"))
			}
		case *ast.ValueSpec:
			if !isIdent(n.Type, "Code") || len(n.Values) != 1 {
				return
			}
			code := strings.Trim(n.Values[0].(*ast.BasicLit).Value, `"`)
			if isDeclared[code] {
				t.Errorf("%s: %s is declared twice", at, code)
			}
			isDeclared[code] = true
			prefix := n.Names[0].Name + " means that "
			meaning, found := strings.CutPrefix(n.Doc.Text(), prefix)
			if !found {
				t.Errorf("%s: the code needs a comment that starts with %q", at, prefix)
			}
			codes.WriteString(reference.Row(reference.Code(code), reference.Sentence(meaning)))
		}
	})
	reference.Check(t, "../docs/reference/problems.md", map[string]string{"problem codes": codes.String()})
}
