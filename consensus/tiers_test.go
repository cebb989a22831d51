package consensus_test

import (
	"go/ast"
	"go/build/constraint"
	"slices"
	"strconv"
	"testing"
)

// testConstraints are the build constraints that select a tier of tests. A test file with any other constraint
// would not be run, vetted or checked by make test or make test-all.
var testConstraints = []string{"", "integration", "slow", "integration && slow", "vm"}

// unitTestPrograms are the external programs that a unit test may run: those that every system with Go has.
var unitTestPrograms = []string{"go", "sh", "/bin/sh", "cat", "sleep", "true"}

func buildConstraint(t *testing.T, f sourceFile) string {
	for _, group := range f.ast.Comments {
		for _, c := range group.List {
			if c.Pos() < f.ast.Package && constraint.IsGoBuild(c.Text) {
				expr, err := constraint.Parse(c.Text)
				if err != nil {
					t.Fatalf("%s: %v", f.path, err)
				}
				return expr.String()
			}
		}
	}
	return ""
}

// TestTiers checks that every test file belongs to a tier, and that unit tests do not depend on the machine. CI
// runs as root with every tool installed, so it would not otherwise detect such a dependency.
func TestTiers(t *testing.T) {
	for _, f := range sourceFiles(t) {
		if !f.isTest {
			continue
		}
		tier := buildConstraint(t, f)
		if !slices.Contains(testConstraints, tier) {
			t.Errorf("%s: the build constraint %q selects no tier; use one of %q", f.path, tier, testConstraints)
		}
		unit := tier == "" || tier == "slow"
		if unit && slices.Contains(importPaths(f), module+"/integration/testns") {
			t.Errorf("%s creates namespaces: give it the build tag integration", f.path)
		}
		ast.Inspect(f.ast, func(n ast.Node) bool {
			call, ok := n.(*ast.CallExpr)
			if !ok {
				return true
			}
			if calledFunction(call) == "testing.Short" {
				t.Errorf("%s: use the build tag slow or tier.Slow instead of testing.Short", f.fset.Position(call.Pos()))
			}
			if calledFunction(call) == "rapid.Check" {
				t.Errorf("%s: use property.Check, which fixes the seed, instead of rapid.Check", f.fset.Position(call.Pos()))
			}
			if program := programRun(call); unit && program != "" && !slices.Contains(unitTestPrograms, program) {
				t.Errorf("%s: a unit test must not need %s: give the file the build tag integration", f.fset.Position(call.Pos()), program)
			}
			return true
		})
	}
}

// calledFunction returns "package.Function" for a call of that form, and "" for any other call.
func calledFunction(call *ast.CallExpr) string {
	if sel, ok := call.Fun.(*ast.SelectorExpr); ok {
		if pkg, ok := sel.X.(*ast.Ident); ok {
			return pkg.Name + "." + sel.Sel.Name
		}
	}
	return ""
}

// programRun returns the program that a call of os/exec names in a string literal, or "".
func programRun(call *ast.CallExpr) string {
	i, ok := map[string]int{"exec.Command": 0, "exec.LookPath": 0, "exec.CommandContext": 1}[calledFunction(call)]
	if !ok {
		return ""
	}
	literal, ok := call.Args[i].(*ast.BasicLit)
	if !ok {
		return ""
	}
	program, _ := strconv.Unquote(literal.Value) // the parser has checked the literal
	return program
}
