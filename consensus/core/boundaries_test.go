package core

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"strings"
	"testing"
)

// components maps the name of each field that holds a component to the name of the component's type.
var components = map[string]string{
	"shared":       "shared",
	"peers":        "peers",
	"reports":      "reportQueue",
	"lifecycle":    "lifecycle",
	"owner":        "owner",
	"watchdog":     "watchdog",
	"deadline":     "addressDeadline",
	"services":     "serviceDeadlines",
	"isolation":    "isolation",
	"exec":         "executor",
	"lead":         "leader",
	"connectivity": "connectivityTracker",
	"clients":      "clientChecks",
	"queue":        "proposalQueue",
	"disks":        "diskClaims",
	"witness":      "witnessVoter",
	"stores":       "witnessStores",
	"replicas":     "replicaRequests",
	"checksums":    "checksums",
}

// TestComponentBoundaries checks, by parsing the package's source, that a component reads another component
// only through its methods, and changes the shared state only through methods too. Only Core may write the
// shared fields directly.
func TestComponentBoundaries(t *testing.T) {
	set := token.NewFileSet()
	var files []*ast.File
	list, err := os.ReadDir(".")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range list {
		if strings.HasSuffix(e.Name(), ".go") && !strings.HasSuffix(e.Name(), "_test.go") {
			f, err := parser.ParseFile(set, e.Name(), nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			files = append(files, f)
		}
	}
	fields, parts := map[string]map[string]bool{}, map[string][]string{} // field names and embedded types, by type name
	for _, f := range files {
		ast.Inspect(f, func(n ast.Node) bool {
			if s, ok := n.(*ast.TypeSpec); ok {
				if st, ok := s.Type.(*ast.StructType); ok {
					fields[s.Name.Name] = map[string]bool{}
					for _, x := range st.Fields.List {
						for _, id := range x.Names {
							fields[s.Name.Name][id.Name] = true
						}
						if id, ok := x.Type.(*ast.Ident); ok && len(x.Names) == 0 {
							parts[s.Name.Name] = append(parts[s.Name.Name], id.Name)
						}
					}
				}
			}
			return true
		})
	}
	for typ, list := range parts {
		for _, part := range list {
			maps.Copy(fields[typ], fields[part])
		}
	}
	for holder, typ := range components {
		if len(fields[typ]) == 0 {
			t.Errorf("type %s (%s) no longer exists, so the test does not check it", typ, holder)
		}
	}
	for _, f := range files {
		for _, d := range f.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok && fn.Recv != nil {
				checkBoundaries(t, set, fn, fields)
			}
		}
	}
}

// checkBoundaries reports every access in the method fn that crosses a component boundary. fields holds the
// field names of each struct type.
func checkBoundaries(t *testing.T, set *token.FileSet, fn *ast.FuncDecl, fields map[string]map[string]bool) {
	receiver := ""
	if p, ok := fn.Recv.List[0].Type.(*ast.StarExpr); ok {
		receiver = p.X.(*ast.Ident).Name
	}
	written := func(e ast.Expr) {
		s, ok := e.(*ast.SelectorExpr)
		for in := s; in != nil; in, _ = in.X.(*ast.SelectorExpr) {
			s = in
		}
		if !ok || receiver == "Core" || receiver == "shared" || !fields["shared"][s.Sel.Name] || fields[receiver][s.Sel.Name] {
			return
		}
		if x, ok := s.X.(*ast.Ident); ok && len(fn.Recv.List[0].Names) == 1 && x.Name == fn.Recv.List[0].Names[0].Name {
			t.Errorf("%s: %s writes the shared field %s", set.Position(s.Pos()), receiver, s.Sel.Name)
		}
	}
	ast.Inspect(fn, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.AssignStmt:
			for _, e := range n.Lhs {
				written(e)
			}
		case *ast.IncDecStmt:
			written(n.X)
		case *ast.SelectorExpr:
			x, ok := n.X.(*ast.SelectorExpr)
			if typ := components[selectorName(x)]; ok && typ != "" && typ != receiver && fields[typ][n.Sel.Name] && !isComponent(n.Sel.Name) {
				t.Errorf("%s: %s reads %s of %s", set.Position(n.Pos()), receiver, n.Sel.Name, typ)
			}
		}
		return true
	})
}

func isComponent(field string) bool { return components[field] != "" }

func selectorName(s *ast.SelectorExpr) string {
	if s == nil {
		return ""
	}
	return s.Sel.Name
}
