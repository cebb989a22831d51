package consensus_test

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

const module = "github.com/picket-ha/picket"

// A layer is a set of directories, with those of their subdirectories that belong to no other layer. Its packages may
// import each other, sharedPackages, and the packages in and below the allowed directories.
type layer struct {
	dirs    []string
	allowed []string
	reason  string
}

var (
	utilities = []string{
		"internal/atomicfile", "internal/backlog", "internal/bounded", "internal/clusterfile", "internal/display", "internal/launcher",
		"internal/lazyregexp", "internal/netif", "internal/plaintext", "internal/redact", "internal/schema", "internal/secretfile",
	}
	// sharedPackages may be imported by every package. Their subpackages may not.
	sharedPackages = append([]string{"consensus/ids", "consensus/reason", "consensus/state", "consensus/vote"}, utilities...)
	mechanisms     = []string{"consensus", "fencing", "heartbeat", "resources"}
)

func mechanismsAnd(dirs ...string) []string { return slices.Concat(mechanisms, dirs) }

// layers begins with the lowest layer.
var layers = []layer{
	{utilities, nil, "every package uses the utilities"},
	{[]string{"fencing"}, nil, "fence devices make no decisions, and are independent of heartbeats and resources"},
	{[]string{"heartbeat"}, nil, "the failure detector only observes"},
	{[]string{"resources"}, nil, "resources make no decisions about ownership, and are independent of heartbeats and fencing"},
	{[]string{"consensus/raftnode"}, nil, "Raft carries bytes between nodes, and makes no decisions"},
	{[]string{"consensus/vote"}, []string{"consensus/raftnode/pki", "fencing", "resources/reservation"}, "witness stores make no decisions, and share only the code that reaches their devices"},
	{[]string{"consensus"}, []string{"fencing", "heartbeat", "resources"}, "the decisions are independent of the daemon that hosts them"},
	{[]string{"cmd/picket/control"}, nil, "other programs import the client, which must not bring the daemon with it"},
	{[]string{"internal/config"}, []string{"fencing", "heartbeat", "resources"}, "it only parses files, with the keys that each type defines"},
	{[]string{"internal/importer"}, []string{"consensus/lease", "fencing/agent/known", "internal/config"}, "an import depends only on the text of the files"},
	{[]string{"internal/daemon/cluster"}, mechanismsAnd("cmd/picket/control"), "it gives the layers above it access to the Raft log and the peers"},
	{[]string{"internal/report"}, mechanismsAnd("cmd/picket/control", "internal/config", "internal/daemon/cluster", "internal/api/server"), "reports describe the cluster, and must not operate it"},
	{[]string{"internal/api"}, mechanismsAnd("cmd/picket/control", "internal/config", "internal/daemon/cluster", "internal/daemon/bootstrap/secret", "internal/report"), "a request changes the cluster only through the Raft log"},
	{[]string{"internal/witnessd"}, []string{"cmd/picket/control", "consensus/vote/witness", "consensus/raftnode/pki", "internal/api/server"}, "the witness server has no Raft log and runs no resources"},
	{[]string{"internal/daemon"}, mechanismsAnd("cmd/picket/control", "internal/api", "internal/config", "internal/report", "packaging"), "the daemon is independent of the command line and the importers"},
	{[]string{"cmd/picket/cli", "cmd/picket/doctor", "cmd/picket/internal"}, []string{
		"cmd/picket/control", "consensus/vote/witness", "fencing", "heartbeat", "internal/api/operate", "internal/api/web", "internal/config",
		"internal/daemon/bootstrap/secret", "internal/daemon/unitfiles", "internal/importer", "internal/report/headline", "internal/witnessd", "resources/postgresql",
	}, "commands reach a node only through its control socket"},
	{[]string{"cmd/picket"}, []string{"internal/daemon", "packaging"}, "it only connects the command line with the daemon"},
	{[]string{"integration/sim", "integration/scenario"}, []string{"consensus/core", "consensus/lease", "consensus/plan", "fencing", "heartbeat", "resources"}, "the simulator runs the real decisions, without real I/O"},
	{[]string{"integration/model"}, []string{"consensus/core", "consensus/lease", "fencing", "resources"}, "the models must hold for any proposal, so they do not use the planner"},
	{[]string{"integration/bmcsim"}, []string{"fencing"}, "the BMC simulator needs only picket's UUID format"},
	{[]string{"integration", "cmd/picket-lab"}, nil, "the observers must be independent of picket, so that they do not share its faults"},
	{[]string{"packaging"}, []string{"cmd/picket/cli"}, "it contains files, and generates the manual pages from the help of the commands"},
}

// purePackages must pass TestPurePackages. Their subpackages need not.
var purePackages = []string{
	"consensus/core", "consensus/ids", "consensus/lease", "consensus/plan", "consensus/reason", "consensus/state", "consensus/vote",
	"fencing", "fencing/agent/known", "heartbeat", "resources", "resources/insync",
	"internal/clusterfile", "internal/display", "internal/plaintext", "internal/schema", "internal/daemon/bootstrap/decide",
	"internal/importer/convert", "internal/importer/heartbeat", "internal/importer/internal/words", "internal/importer/keepalived", "internal/importer/pacemaker",
	"internal/report/alerts/compose", "internal/report/headline", "internal/report/history", "cmd/picket/internal/waitfor",
	"integration/scenario", "integration/model", "integration/model/replica", "integration/model/witness",
	"integration/model/internal/deadline", "integration/model/internal/drain", "integration/model/internal/search",
}

// testOnlyPackages lists the packages that only tests may import, each with its purpose.
var testOnlyPackages = map[string]string{
	"integration/scenario":               "the script language of the scenario tests",
	"consensus/vote/votetest":            "the conformance tests for witness stores",
	"fencing/internal/memnet":            "an in-memory network for fence devices",
	"resources/internal/proctest":        "helpers for tests that start processes",
	"consensus/raftnode/internal/memnet": "an in-memory network for Raft nodes",
	"integration/freeport":               "a helper that finds a free loopback port",
	"integration/hooksim":                "simulated webhook receivers that validate requests as the real services do",
	"integration/smtptest":               "a mail server that records the messages that it receives",
	"integration/property":               "property tests with a fixed seed",
	"integration/tempdir":                "temporary directories that are suitable for sockets and scripts",
	"integration/terminal":               "a pseudo-terminal for interactive tests",
	"integration/testlog":                "a log buffer that a test can read while it is being written",
	"integration/testns":                 "private network and mount namespaces",
	"integration/tier":                   "the choice between the default and the slow tier of tests",
	"integration/wait":                   "helpers that wait for a condition with a timeout",

	"internal/importer/converttest": "the checks that the tests of all importers share",
}

// layerOf returns the layer with the longest directory that contains dir, or nil if there is none.
func layerOf(dir string) *layer {
	for ; dir != "."; dir = filepath.Dir(dir) {
		for i := range layers {
			if slices.Contains(layers[i].dirs, dir) {
				return &layers[i]
			}
		}
	}
	return nil
}

// sourceFile is a parsed Go file.
type sourceFile struct {
	path   string // relative to the root of the repository
	dir    string
	isTest bool
	fset   *token.FileSet
	ast    *ast.File
}

// sourceFiles returns all Go files of the repository.
func sourceFiles(t *testing.T) []sourceFile {
	t.Helper()
	files, err := parsedSources()
	if err != nil {
		t.Fatal(err)
	}
	if len(files) < 50 {
		t.Fatalf("only %d files were found, so the scan is probably broken", len(files))
	}
	return files
}

var parsedSources = sync.OnceValues(func() ([]sourceFile, error) {
	var out []sourceFile
	err := filepath.WalkDir("..", func(p string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name := d.Name()
		if d.IsDir() && p != ".." && (strings.HasPrefix(name, ".") || strings.HasPrefix(name, "_") || name == "testdata") {
			return filepath.SkipDir
		}
		if d.IsDir() || !strings.HasSuffix(name, ".go") {
			return nil
		}
		src, err := os.ReadFile(p)
		if err != nil {
			return err
		}
		set := token.NewFileSet()
		f, err := parser.ParseFile(set, p, src, parser.ParseComments)
		if err != nil {
			return err
		}
		path := filepath.ToSlash(strings.TrimPrefix(p, ".."+string(filepath.Separator)))
		out = append(out, sourceFile{path, filepath.ToSlash(filepath.Dir(path)), strings.HasSuffix(name, "_test.go"), set, f})
		return nil
	})
	return out, err
})

func importPaths(f sourceFile) []string {
	var out []string
	for _, i := range f.ast.Imports {
		if s, err := strconv.Unquote(i.Path.Value); err == nil {
			out = append(out, s)
		}
	}
	return out
}

// isWithin reports whether path is one of dirs or a subdirectory of one.
func isWithin(path string, dirs []string) bool {
	return slices.ContainsFunc(dirs, func(d string) bool { return path == d || strings.HasPrefix(path, d+"/") })
}

// TestRulesNameExistingDirectories checks that every directory in the tables exists, because a rule for a
// missing directory would have no effect.
func TestRulesNameExistingDirectories(t *testing.T) {
	exists := func(dir string) {
		if info, err := os.Stat(filepath.Join("..", filepath.FromSlash(dir))); err != nil || !info.IsDir() {
			t.Errorf("a rule refers to %s, which is not a directory", dir)
		}
	}
	for _, l := range layers {
		for _, dir := range slices.Concat(l.dirs, l.allowed) {
			exists(dir)
		}
	}
	for _, dir := range slices.Concat(sharedPackages, purePackages) {
		exists(dir)
	}
	for dir := range testOnlyPackages {
		exists(dir)
	}
	for path := range impureImports {
		if dir, ours := strings.CutPrefix(path, module+"/"); ours {
			exists(dir)
		}
	}
}

// TestImports checks that every package belongs to a layer and follows its rule. Test files may import any package.
func TestImports(t *testing.T) {
	for _, f := range sourceFiles(t) {
		l := layerOf(f.dir)
		if l == nil {
			t.Errorf("%s: this package belongs to no layer", f.path)
			continue
		}
		for _, imp := range importPaths(f) {
			to, ok := strings.CutPrefix(imp, module+"/")
			if !ok || f.isTest {
				continue
			}
			if why, ok := testOnlyPackages[to]; ok {
				t.Errorf("%s imports %s: only tests may import it (%s)", f.path, to, why)
			}
			isBelow := isWithin(to, l.dirs) && !isWithin(f.dir, mechanisms)
			if layerOf(to) != l && !isBelow && !slices.Contains(sharedPackages, to) && !isWithin(to, l.allowed) {
				t.Errorf("%s imports %s: %s", f.path, to, l.reason)
			}
			if isPure(f.dir) && !isPure(to) && !slices.Contains(utilities, to) && to != "cmd/picket/control" {
				t.Errorf("%s imports %s, which is not pure", f.path, to)
			}
			if why, ok := forbiddenImports[[2]string{f.dir, to}]; ok {
				t.Errorf("%s imports %s: %s", f.path, to, why)
			}
		}
	}
}

// forbiddenImports lists the imports within a layer that would compile, but would weaken a safety argument.
var forbiddenImports = map[[2]string]string{
	{"integration/model", "consensus/core"}: "the model of ownership must hold whatever a node proposes",
	{"consensus/lease", "fencing"}:          "a lease depends only on the times that it is given",
}

// TestProductDoesNotImportLab checks that the product does not import the integration packages.
// Their tests may import only the BMC simulator and testOnlyPackages from there.
func TestProductDoesNotImportLab(t *testing.T) {
	for _, f := range sourceFiles(t) {
		for _, imp := range importPaths(f) {
			to, _ := strings.CutPrefix(imp, module+"/")
			if f.isTest && (to == "integration/bmcsim" || testOnlyPackages[to] != "") {
				continue
			}
			if strings.HasPrefix(imp, module+"/integration") && isWithin(f.dir, []string{"cmd/picket", "consensus", "internal"}) {
				t.Errorf("%s imports %s: production code must not depend on the test lab", f.path, imp)
			}
		}
	}
}

// impureImports lists the packages that a pure package must not import, each with the reason.
var impureImports = map[string]string{
	"os":                       "calls to the operating system cannot be replayed",
	"os/exec":                  "calls to the operating system cannot be replayed",
	"net":                      "use net/netip for addresses, and open sockets in another package",
	"math/rand":                "the caller must supply random values",
	"math/rand/v2":             "the caller must supply random values",
	"crypto/rand":              "the caller must supply random values",
	"sync":                     "a pure package is called from a single goroutine",
	"sync/atomic":              "a pure package is called from a single goroutine",
	"log":                      "return messages to the caller instead of logging them",
	module + "/internal/netif": "calls to the operating system cannot be replayed",
	"log/slog":                 "return messages to the caller instead of logging them",
	"syscall":                  "calls to the operating system cannot be replayed",
}

var clockFunctions = []string{"Now", "Since", "Until", "After", "AfterFunc", "NewTimer", "NewTicker", "Tick", "Sleep"}

func isPure(dir string) bool { return slices.Contains(purePackages, dir) }

// TestPurePackages checks that pure packages use no clocks, system calls, randomness, goroutines or
// floating-point numbers, so that the same inputs always produce the same outputs on every machine.
func TestPurePackages(t *testing.T) {
	n := 0
	for _, f := range sourceFiles(t) {
		if f.isTest || !isPure(f.dir) {
			continue
		}
		n++
		for _, imp := range importPaths(f) {
			if why, ok := impureImports[imp]; ok {
				t.Errorf("%s imports %s: %s", f.path, imp, why)
			}
		}
		ast.Inspect(f.ast, func(x ast.Node) bool {
			at := func() token.Position { return f.fset.Position(x.Pos()) }
			switch x := x.(type) {
			case *ast.GoStmt:
				t.Errorf("%s: a goroutine in a pure package", at())
			case *ast.SelectorExpr:
				if id, ok := x.X.(*ast.Ident); ok && id.Name == "time" && slices.Contains(clockFunctions, x.Sel.Name) {
					t.Errorf("%s: time.%s in a pure package: the caller must supply the time", at(), x.Sel.Name)
				}
			case *ast.Ident:
				if x.Name == "float64" || x.Name == "float32" {
					t.Errorf("%s: a float in a pure package: results may differ between machines", at())
				}
			case *ast.BasicLit:
				if x.Kind == token.FLOAT {
					t.Errorf("%s: a float in a pure package", at())
				}
			}
			return true
		})
	}
	if n < 20 {
		t.Errorf("only %d pure files were found, so the scan is probably broken", n)
	}
}

// TestCodeConventions checks that no package has an init function, and that every exported name of a pure
// package is documented.
func TestCodeConventions(t *testing.T) {
	for _, f := range sourceFiles(t) {
		if f.isTest {
			continue
		}
		for _, d := range f.ast.Decls {
			fn, ok := d.(*ast.FuncDecl)
			if !ok {
				if isPure(f.dir) {
					reportUndocumented(t, f, d.(*ast.GenDecl))
				}
				continue
			}
			if fn.Name.Name == "init" && fn.Recv == nil {
				t.Errorf("%s: init functions are not allowed, because they hide dependencies", f.path)
			}
			if isPure(f.dir) && fn.Name.IsExported() && hasExportedReceiver(fn) && fn.Doc == nil {
				t.Errorf("%s: %s is exported but not documented", f.fset.Position(fn.Pos()), fn.Name.Name)
			}
		}
	}
}

// hasExportedReceiver reports whether fn is a plain function or a method of an exported type.
func hasExportedReceiver(fn *ast.FuncDecl) bool {
	if fn.Recv == nil || len(fn.Recv.List) == 0 {
		return true
	}
	return ast.IsExported(strings.TrimPrefix(fmt.Sprint(typeName(fn.Recv.List[0].Type)), "*"))
}

func typeName(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.StarExpr:
		return typeName(e.X)
	case *ast.IndexExpr:
		return typeName(e.X)
	case *ast.Ident:
		return e.Name
	}
	return ""
}

// reportUndocumented reports the exported types, variables and constants in d that have no comment, either of
// their own or on their block.
func reportUndocumented(t *testing.T, f sourceFile, d *ast.GenDecl) {
	for _, s := range d.Specs {
		switch s := s.(type) {
		case *ast.TypeSpec:
			if s.Name.IsExported() && d.Doc == nil && s.Doc == nil {
				t.Errorf("%s: type %s is exported but not documented", f.fset.Position(s.Pos()), s.Name.Name)
			}
		case *ast.ValueSpec:
			if s.Names[0].IsExported() && d.Doc == nil && s.Doc == nil && s.Comment == nil {
				t.Errorf("%s: %s is exported but not documented", f.fset.Position(s.Pos()), s.Names[0].Name)
			}
		}
	}
}
