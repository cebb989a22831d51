package node

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"strings"
	"testing"
)

// TestShadowQueryRequiresShadowCluster checks that a normal cluster refuses `picket shadow`.
func TestShadowQueryRequiresShadowCluster(t *testing.T) {
	_, err := shadowBackend{}.Shadow(t.Context())
	if err == nil || !strings.Contains(err.Error(), "not a shadow cluster") {
		t.Errorf("Shadow on a non-shadow cluster: got error %v, want \"not a shadow cluster\"", err)
	}
}

// TestMachineAccessIsCentralized checks in the source that each component that can modify the machine is
// created or called in only one function, so that shadow mode has to be handled only there.
func TestMachineAccessIsCentralized(t *testing.T) {
	allowedIn := map[string]string{"machine.NewResources": "machine.go createMachineComponents", "fencers.NewFenceDevices": "machine.go createMachineComponents",
		"watchdogs.NewWatchdogGuard": "open.go openCore", "n.opt.Reset": "machine.go Reset"}
	found := map[string]int{}
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		f, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range f.Decls {
			fn, ok := d.(*ast.FuncDecl)
			if !ok {
				continue
			}
			ast.Inspect(fn, func(x ast.Node) bool {
				s, ok := x.(*ast.SelectorExpr)
				if !ok {
					return true
				}
				what := selectorString(s)
				if want, ok := allowedIn[what]; ok {
					if found[what]++; want != name+" "+fn.Name.Name {
						t.Errorf("%s is used in %s %s, but is allowed only in %s", what, name, fn.Name.Name, want)
					}
				}
				return true
			})
		}
	}
	for what := range allowedIn {
		if found[what] == 0 {
			t.Errorf("%s was not found in the source, so its entry in allowedIn checks nothing", what)
		}
	}
}

// selectorString returns the source text of a chain of selectors, such as "n.opt.Reset".
func selectorString(x ast.Expr) string {
	switch x := x.(type) {
	case *ast.Ident:
		return x.Name
	case *ast.SelectorExpr:
		return selectorString(x.X) + "." + x.Sel.Name
	}
	return ""
}
