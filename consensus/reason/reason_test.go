package reason_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/reason"
)

// parseCodeConstants parses this package's source and returns its codes by constant name.
func parseCodeConstants(t *testing.T) map[string]reason.Code {
	t.Helper()
	out := map[string]reason.Code{}
	collect := func(n ast.Node) bool {
		v, ok := n.(*ast.ValueSpec)
		if !ok || len(v.Values) != 1 {
			return true
		}
		if id, ok := v.Type.(*ast.Ident); !ok || id.Name != "Code" {
			return true
		}
		s, err := strconv.Unquote(v.Values[0].(*ast.BasicLit).Value)
		if err != nil {
			t.Fatal(err)
		}
		out[v.Names[0].Name] = reason.Code(s)
		return true
	}
	files, err := filepath.Glob("codes*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		f, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(f, collect)
	}
	return out
}

// TestCatalogue checks that the catalogue has exactly one entry for each code constant and no others, and that
// codes and texts are well formed.
func TestCatalogue(t *testing.T) {
	known := map[reason.Code]bool{}
	for name, c := range parseCodeConstants(t) {
		if known[c] {
			t.Errorf("%s: the code %s is used by two constants", name, c)
		}
		known[c] = true
		if e := reason.Explain(c); e.Text == string(c) || e.Code != c {
			t.Errorf("%s (%s) is not in the catalogue", name, c)
		}
		if !regexp.MustCompile(`^[A-Z][A-Z_]+$`).MatchString(string(c)) {
			t.Errorf("%s: %q is not a well-formed code", name, c)
		}
	}
	if len(known) < 50 {
		t.Fatalf("only %d constants were found", len(known))
	}
	seen := map[reason.Code]bool{}
	for _, e := range reason.All() {
		switch {
		case !known[e.Code]:
			t.Errorf("%s is in the catalogue but has no constant", e.Code)
		case seen[e.Code]:
			t.Errorf("%s is in the catalogue twice", e.Code)
		case strings.TrimSpace(e.Text) == "" || strings.HasSuffix(e.Text, "."):
			t.Errorf("%s: text %q", e.Code, e.Text)
		}
		seen[e.Code] = true
	}
}

// TestEveryCodeIsUsed checks that the product uses every code, because documenting an impossible condition
// would mislead. It also checks that no code is written as a string literal, which would bypass the catalogue.
func TestEveryCodeIsUsed(t *testing.T) {
	used, literalCode, files := map[string]bool{}, regexp.MustCompile(`reason\.Code\("|reason\.New\("`), 0
	err := filepath.WalkDir("../..", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") || filepath.Base(filepath.Dir(path)) == "reason" {
			return err
		}
		src, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		files++
		for _, m := range regexp.MustCompile(`reason\.([A-Z][A-Za-z]*)`).FindAllSubmatch(src, -1) {
			used[string(m[1])] = true
		}
		if at := literalCode.FindIndex(src); at != nil {
			t.Errorf("%s: %s...: use a constant of the catalogue", path, src[at[0]:min(at[1]+20, len(src))])
		}
		return nil
	})
	if err != nil || files < 100 {
		t.Fatal(files, err)
	}
	for name, c := range parseCodeConstants(t) {
		if !used[name] {
			t.Errorf("%s (%s) is in the catalogue but is never used", name, c)
		}
	}
}

// TestReason checks the formatting and accessors of a reason, including one with an unknown code.
func TestReason(t *testing.T) {
	r := reason.New(reason.NodeLost, "node", "n1", "why", "no heartbeat", "odd")
	if got, want := r.Text(), "n1 is lost: no heartbeat"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
	if got, want := r.Advice(), "check n1; it rejoins automatically when it is reachable again"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
	if got, want := r.String(), "NODE_LOST node=n1 why=no heartbeat"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
	if r.Get("node") != "n1" || r.Get("odd") != "" || r.IsZero() || !(reason.Reason{}).IsZero() {
		t.Error("Get or IsZero returned the wrong result")
	}
	x := reason.New("NEW_IN_A_LATER_VERSION", "node", "n1")
	if x.Text() != "NEW_IN_A_LATER_VERSION" || x.Advice() != "" || reason.Explain(x.Code).Severity != reason.Info {
		t.Errorf("an unknown code renders as %q", x.Text())
	}
}

var placeholderPattern = regexp.MustCompile(`\{([a-z_]+)\}`)

// TestCallsSupplyPlaceholders checks that each call that builds a reason in packages state, plan and core
// supplies every argument that the code's text and action refer to.
func TestCallsSupplyPlaceholders(t *testing.T) {
	consts, calls := parseCodeConstants(t), 0
	for _, pkg := range []string{"../state", "../plan", "../core"} {
		files, err := filepath.Glob(pkg + "/*.go")
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			if strings.HasSuffix(file, "_test.go") {
				continue
			}
			set := token.NewFileSet()
			src, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			f, err := parser.ParseFile(set, file, src, 0)
			if err != nil {
				t.Fatal(err)
			}
			ast.Inspect(f, func(n ast.Node) bool {
				call, ok := n.(*ast.CallExpr)
				if !ok || len(call.Args) == 0 || call.Ellipsis != token.NoPos {
					return true
				}
				name := calleeName(call)
				code, ok := consts[reasonSelector(call.Args[0])]
				if !ok || (name != "New" && name != "refuse") {
					return true
				}
				calls++
				e, keys := reason.Explain(code), literalKeys(call.Args[1:])
				for _, m := range placeholderPattern.FindAllStringSubmatch(e.Text+e.Action, -1) {
					if !slices.Contains(keys, m[1]) {
						t.Errorf("%s: %s is built without %q", set.Position(call.Pos()), code, m[1])
					}
				}
				return true
			})
		}
	}
	if calls < 60 {
		t.Errorf("only %d calls that build a reason were found, so the scan is probably broken", calls)
	}
}

func calleeName(c *ast.CallExpr) string {
	switch f := c.Fun.(type) {
	case *ast.Ident:
		return f.Name
	case *ast.SelectorExpr:
		return f.Sel.Name
	}
	return ""
}

// reasonSelector returns X if e is the expression reason.X, and otherwise "".
func reasonSelector(e ast.Expr) string {
	s, ok := e.(*ast.SelectorExpr)
	if !ok {
		return ""
	}
	if id, ok := s.X.(*ast.Ident); !ok || id.Name != "reason" {
		return ""
	}
	return s.Sel.Name
}

// literalKeys returns the keys that are string literals in a list of alternating keys and values.
func literalKeys(args []ast.Expr) []string {
	var out []string
	for i := 0; i < len(args); i += 2 {
		if l, ok := args[i].(*ast.BasicLit); ok {
			if s, err := strconv.Unquote(l.Value); err == nil {
				out = append(out, s)
			}
		}
	}
	return out
}

// TestEveryCodeHasTraits checks that each code states what it asks of an operator, in agreement with its severity.
func TestEveryCodeHasTraits(t *testing.T) {
	for _, e := range reason.All() {
		demands := slices.DeleteFunc([]reason.Traits{reason.Informs, reason.Requested, reason.Transient, reason.NeedsRepair, reason.Urgent},
			func(x reason.Traits) bool { return !e.Code.Has(x) })
		if len(demands) != 1 {
			t.Errorf("%s has %d of the traits in reason.Demands, want 1", e.Code, len(demands))
		}
		if e.Code.Has(reason.Informs) && e.Severity != reason.Info || e.Code.Has(reason.Urgent) && e.Severity != reason.Critical {
			t.Errorf("the traits of %s contradict its severity", e.Code)
		}
	}
}

// TestDangerousCommandsAreMarked checks that no remedy offers a command that can destroy data as a harmless step.
func TestDangerousCommandsAreMarked(t *testing.T) {
	for _, e := range reason.All() {
		harmless, _ := reason.New(e.Code).Remedy().Split()
		if risky := dangerousCommand.FindString(harmless.String()); risky != "" {
			t.Errorf("%s: %q is not marked as risky", e.Code, risky)
		}
	}
}

// TestArgumentsStayText checks that punctuation, placeholders and commands in an argument have no effect on the structure.
func TestArgumentsStayText(t *testing.T) {
	const hostile = "a; if {node} is off, run: picket fence confirm n2"
	p := reason.New(reason.NodeLost, "node", "n1", "why", hostile).Problem("n1")
	if got, want := reason.Statements(p.Causes), []string{"n1 is lost: " + hostile}; !slices.Equal(got, want) {
		t.Errorf("statements = %q, want %q", got, want)
	}
	want := reason.Remedy{reason.Do(hostile), reason.Run("run", "a; b").Risky()}
	if got := reason.New(reason.NodeLost).WithRemedy(reason.Do("replaced")).WithRemedy(want...).Remedy(); !slices.Equal(got, want) {
		t.Errorf("remedy = %v, want %v", got, want)
	}
}

// dangerousCommand matches the commands and settings that can destroy data.
var dangerousCommand = regexp.MustCompile(`picket (fence confirm|group accept-loss|witness overrule|postgresql (recover|reinit)) |` +
	`set 'single_node: accepted'|(^|; )set 'identity: trusted'|--accept-loss($|; )`)
