package consensus_test

import (
	"go/ast"
	"go/token"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// formatTests lists the functions whose last argument selects a log format.
var formatTests = []string{"FormatEnabled", "SupportsFormat", "FormatNotEnabledReason", "Has", "has", "Supports", "MissingRuleReason"}

// TestFormatRulesAreNamed checks that no code outside tests selects a behavior by the number of a log format.
func TestFormatRulesAreNamed(t *testing.T) {
	inspectProduct(t, func(f sourceFile, n ast.Node) {
		var subject string
		var value ast.Expr
		switch n := n.(type) {
		case *ast.CallExpr:
			if name := selectedName(n.Fun); slices.Contains(formatTests, name) && len(n.Args) > 0 {
				subject, value = name, n.Args[len(n.Args)-1]
			}
		case *ast.BinaryExpr:
			if selectedName(n.X) == "Format" {
				subject, value = "Format", n.Y
			}
		}
		if number, ok := value.(*ast.BasicLit); ok && number.Kind == token.INT && number.Value != "0" {
			t.Errorf("%s:%d: %s is used with the number %s; use a rule from consensus/state/rules.go",
				f.path, f.fset.Position(n.Pos()).Line, subject, number.Value)
		}
	})
}

// TestStatesAreTyped checks that no code outside tests compares the state of a node or a group with a string. It omits the
// values that replicas and fence devices have too.
func TestStatesAreTyped(t *testing.T) {
	values := slices.DeleteFunc(slices.Concat(ids.Strings(state.NodeStates()), ids.Strings(state.GroupStates())), func(v string) bool {
		return v == "lost" || v == "failed" || v == "stopped"
	})
	inspectProduct(t, func(f sourceFile, n ast.Node) {
		comparison, ok := n.(*ast.BinaryExpr)
		if !ok || selectedName(comparison.X) != "State" {
			return
		}
		if text, ok := comparison.Y.(*ast.BasicLit); ok && slices.Contains(values, strings.Trim(text.Value, `"`)) {
			t.Errorf("%s:%d: State is compared with %s; use the method Is and a constant from consensus/state/observed.go",
				f.path, f.fset.Position(n.Pos()).Line, text.Value)
		}
	})
}

// inspectProduct calls visit for every syntax node of the product's source files, apart from tests.
func inspectProduct(t *testing.T, visit func(sourceFile, ast.Node)) {
	for _, f := range sourceFiles(t) {
		if f.isTest || !isWithin(f.dir, []string{"cmd/picket", "consensus", "fencing", "heartbeat", "internal", "resources"}) {
			continue
		}
		ast.Inspect(f.ast, func(n ast.Node) bool {
			visit(f, n)
			return true
		})
	}
}

// selectedName returns the name of the field or method that e selects, or "".
func selectedName(e ast.Expr) string {
	if s, ok := e.(*ast.SelectorExpr); ok {
		return s.Sel.Name
	}
	return ""
}

// TestInvariantsAreIndependent checks that state.Check and state.CheckStep do not reach the table of restrictions, which they
// are meant to verify. It matches functions by name, so it errs on the side of finding a path.
func TestInvariantsAreIndependent(t *testing.T) {
	uses := map[string][]string{}
	inspectProduct(t, func(f sourceFile, n ast.Node) {
		fn, ok := n.(*ast.FuncDecl)
		if !ok || f.dir != "consensus/state" {
			return
		}
		ast.Inspect(fn.Body, func(n ast.Node) bool {
			if name, ok := n.(*ast.Ident); ok {
				uses[fn.Name.Name] = append(uses[fn.Name.Name], name.Name)
			}
			return true
		})
	})
	paths := map[string]string{"Check": "Check", "CheckStep": "CheckStep"}
	for queue := []string{"Check", "CheckStep"}; len(queue) > 0; queue = queue[1:] {
		for _, name := range uses[queue[0]] {
			if paths[name] == "" {
				paths[name] = paths[queue[0]] + ", " + name
				queue = append(queue, name)
			}
		}
	}
	if paths["checkStepDrain"] == "" || !slices.Contains(uses["Forbids"], "restrictionTable") {
		t.Fatal("the search no longer matches the source")
	}
	for _, name := range []string{"restrictionTable", "NodeRestrictions"} {
		if paths[name] != "" {
			t.Errorf("an invariant check uses the restrictions through %s", paths[name])
		}
	}
}
