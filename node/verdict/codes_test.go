package verdict

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"strings"
	"testing"

	"github.com/protocol7/snakes/node/client"
)

// inspectSource calls visit for each syntax node of the package, without its tests.
func inspectSource(t *testing.T, visit func(n ast.Node, at token.Position)) {
	t.Helper()
	names, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	files := token.NewFileSet()
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(files, name, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		for n := range ast.Preorder(file) {
			visit(n, files.Position(n.Pos()))
		}
	}
}

func isIdent(e ast.Expr, name string) bool {
	ident, ok := e.(*ast.Ident)
	return ok && ident.Name == name
}

// The source is checked, so that the test also covers problems that no other test provokes.
func TestEveryProblemHasACode(t *testing.T) {
	problems := 0
	inspectSource(t, func(n ast.Node, at token.Position) {
		literal, ok := n.(*ast.CompositeLit)
		if !ok {
			return
		}
		field := func(name string) ast.Expr {
			for _, e := range literal.Elts {
				if pair, ok := e.(*ast.KeyValueExpr); ok && isIdent(pair.Key, name) {
					return pair.Value
				}
			}
			return nil
		}
		if !isIdent(literal.Type, "Problem") && field("What") == nil {
			return
		}
		problems++
		if _, isString := field("Code").(*ast.BasicLit); isString || field("Code") == nil {
			t.Errorf("%s: the problem needs a Code constant from codes.go", at)
		}
	})
	if problems == 0 {
		t.Error("found no problem in the source")
	}
}

func TestSeverityAndLabelOfTheWorstProblem(t *testing.T) {
	healthy := []string{"a:++|w", "b:++|w"}
	for _, row := range []struct {
		picture  []string
		change   func(*client.Members)
		code     Code
		severity Severity
		label    string
		stated   bool
	}{
		{[]string{"a:+|w"}, nil, CodeSingleNode, SeverityOK, "NOTE", false},
		{[]string{"a:+|w"}, func(m *client.Members) { m.OpenToClients = true }, CodeOpenToClients, SeverityWarning, "WARNING", false},
		{[]string{"a:+|w"}, func(m *client.Members) {
			m.RedisRejections = []client.RedisRejection{{Command: "blpop", Count: 1}}
		}, CodeRedisRejected, SeverityWarning, "WARNING", false},
		{healthy, func(m *client.Members) { m.Disk = client.Disk{Free: 1, Size: 100} }, CodeDiskSpaceLow, SeverityWarning, "WARNING", false},
		{healthy, func(m *client.Members) { m.Exposed = true }, CodeInsecure, SeverityWarning, "INSECURE", true},
		{healthy, func(m *client.Members) {
			m.Disk.Hangs, m.Unready = true, []client.Unready{{Check: "disk writable", Why: "it hangs"}}
		}, CodeDiskHung, SeverityWarning, "DEGRADED", true},
		{[]string{"a:++-|w", "b:++-|w", "c"}, nil, CodeMemberDown, SeverityWarning, "DEGRADED", true},
		{[]string{"a:++-|w", "b:++-|w", "c:--+|"}, nil, CodePartition, SeverityFailure, "SPLIT", true},
		{[]string{"a:+--|", "b", "c"}, nil, CodeNoQuorum, SeverityFailure, "NO WRITES", true},
		{[]string{"a"}, nil, CodeNoResponse, SeverityFailure, "NO WRITES", false},
	} {
		all := views(row.picture...)
		if row.change != nil {
			row.change(&all[0].Members)
		}
		v := Of(all, now)
		p := v.Problems[0]
		if p.Code != row.code || p.Severity != row.severity || v.Severity != row.severity || p.Label() != row.label || v.StatesFirstProblem() != row.stated {
			t.Errorf("got %+v with the label %s, want %s, %s, %s and stated=%t", v, p.Label(), row.code, row.severity, row.label, row.stated)
		}
	}
}

func TestSingleNodeWithSeedsIsNotAdvisedToJoin(t *testing.T) {
	for _, hasSeeds := range []bool{false, true} {
		all := views("a:+|w")
		all[0].Members.HasSeeds = hasSeeds
		if do := Of(all, now).Problems[0].Do; strings.Contains(do, "restart it with --join") == hasSeeds {
			t.Errorf("with seeds=%t, got the advice %q", hasSeeds, do)
		}
	}
}
