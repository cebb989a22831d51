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

// importRule restricts the imports of a directory and its subdirectories, except for those that have a more
// specific rule. A package may import the packages in and below dir, those in and below the allowed
// directories, and sharedPackages. If pure is set, the package in dir must also pass TestPurePackages. reason
// is printed when an import violates the rule.
type importRule struct {
	dir     string
	allowed []string
	pure    bool
	reason  string
}

// sharedPackages may be imported by every package except the first two, which may import nothing from this
// repository.
var sharedPackages = []string{
	"consensus/ids", "consensus/reason", "consensus/state", "consensus/vote",
	"consensus/netif", "consensus/atomicfile", "consensus/backlog", "consensus/redact", "consensus/launcher",
}

var importRules = []importRule{
	{"consensus/ids", []string{}, true, "a leaf: everything imports it"},
	{"consensus/reason", []string{}, true, "a leaf: everything imports it"},
	{"consensus/state", []string{"consensus/ids", "consensus/reason", "consensus/lease", "fencing"}, true, "the same entries give the same bytes on every node; it judges fence reports by their contract only, and pins the bound of a watchdog by the arithmetic of lease"},
	{"consensus/atomicfile", []string{}, false, "a leaf: one writer of files, for every package that has some"},
	{"consensus/backlog", []string{}, false, "a leaf: a log that holds up nobody, for every package that logs"},
	{"consensus/redact", []string{}, false, "a leaf: secrets are taken out of text in one way, whoever shows it"},
	{"consensus/launcher", []string{}, false, "a leaf: one way to start other people's programs, for resources and fencing alike"},
	{"consensus/plan", []string{"fencing"}, true, "a decision is a function of state and facts, so that it can be replayed"},
	{"consensus/lease", []string{}, true, "safety rests on it: it is told the time and nothing else"},
	{"consensus/vote", []string{"consensus/ids"}, false, "the contract of a store, and the stores below it: none decides anything"},
	{"consensus/vote/disk", []string{"consensus/vote/internal", "resources/reservation"}, false, "paths and commands of SCSI are found and sent in one way, whoever asks"},
	{"consensus/vote/witness", []string{"consensus/raftnode/pki", "fencing/names"}, false, "a node is its key, and a witness is found while no name server answers"},
	{"consensus/vote/sel", []string{"fencing/ipmi", "fencing/call", "fencing/device"}, false, "a BMC is spoken to behind the guards of fencing, whoever speaks"},
	{"consensus/vote/stores", []string{"consensus/vote", "fencing/device"}, false, "it names the kinds of stores, for whoever reads an address"},
	{"consensus/core", []string{"consensus/plan", "consensus/lease", "fencing", "resources", "heartbeat"}, true, "one node as one machine, run by driver and by sim alike: contracts only, no device, no socket"},
	{"consensus/internal/scenario", []string{"fencing"}, true, "the language of the golden stories; tests only"},
	{"consensus/sim", []string{"consensus/core", "consensus/plan", "consensus/lease", "fencing", "resources", "heartbeat"}, false, "it executes the same core as production; a second one would prove nothing"},
	{"consensus/model", []string{"fencing"}, true, "it walks the real state machine, and knows of nobody who plans or decides: anything may be proposed"},
	{"consensus/model/internal/search", []string{}, true, "a breadth-first search that knows no model"},
	{"consensus/model/witness", []string{"consensus/model/internal/search"}, true, "a model of Raft and the witness vote that calls only the pure functions of package vote"},
	{"consensus/model/replica", []string{"consensus/model/internal/search", "consensus/core", "resources"}, true, "a model of the in-sync set over the real state machine and the real replica plan"},
	{"consensus/driver", []string{"consensus/core", "consensus/plan", "consensus/lease", "fencing", "resources", "heartbeat"}, false, "it performs the actions that core requests, through interfaces that the packages of cmd/picket implement"},
	{"consensus/raftnode", []string{}, false, "raft knows bytes and node names: it must not know what the log means"},
	{"consensus/clusterfile", []string{}, true, "a leaf: what a package reads of its entry in the cluster file, whoever parses it"},
	{"fencing", []string{"consensus/clusterfile"}, false, "a device decides nothing, and knows neither heartbeats nor resources"},
	{"fencing/agent/known", []string{}, true, "a leaf: tables of what is known without asking an agent"},
	{"resources", []string{"consensus/clusterfile"}, false, "a resource decides nothing, and knows neither heartbeats nor fencing"},
	{"consensus/netif", []string{}, false, "a leaf: how an interface is named is one question, whoever asks"},
	{"heartbeat", []string{}, false, "the detector observes; what silence means is decided elsewhere"},
	{"cmd/picket/plaintext", []string{}, true, "a leaf: text is a function of bytes"},
	{"cmd/picket/config", []string{"consensus/clusterfile", "cmd/picket/plaintext", "fencing", "resources", "heartbeat"}, false, "it turns a file into values: parsers of the packages that own the syntax, nothing that runs"},
	{"cmd/picket/convert/captured", []string{"cmd/picket/plaintext"}, true, "what a terminal, a mail or a log has of a configuration is a function of its text"},
	{"cmd/picket/convert", []string{"cmd/picket/plaintext", "cmd/picket/convert/captured"}, true, "what importers say of any cluster: none of them is known here"},
	{"cmd/picket/convert/internal/words", []string{}, true, "a leaf: it only records which words of a line were used"},
	{"cmd/picket/convert/converttest", []string{"cmd/picket/config", "cmd/picket/convert"}, false, "tests only"},
	{"cmd/picket/convert/heartbeat", []string{"cmd/picket/plaintext", "cmd/picket/convert"}, true, "what a Heartbeat cluster becomes is a function of the texts of its files"},
	{"cmd/picket/convert/pacemaker", []string{"cmd/picket/plaintext", "cmd/picket/convert", "fencing/agent/known"}, true, "what a Pacemaker cluster becomes is a function of the text of its configuration"},
	{"cmd/picket/convert/keepalived", []string{"cmd/picket/plaintext", "cmd/picket/convert"}, true, "what a keepalived cluster becomes is a function of the texts of its files"},
	{"cmd/picket/control", []string{"cmd/picket/config"}, false, "the written contract between the daemon and its clients"},
	{"cmd/picket/unitfiles", []string{"packaging"}, false, "files of systemd, for who writes them and who examines them"},
	{"cmd/picket/doctor", []string{"cmd/picket/control", "cmd/picket/config", "cmd/picket/unitfiles", "fencing", "heartbeat/linkmon"}, false, "it examines a machine whose daemon may be dead: of the daemon it knows the socket alone; watchdogs and NICs are read as the daemon reads them"},
	{"cmd/picket/web", []string{"cmd/picket/control"}, false, "a browser sees what the control socket answers, and nothing else: it knows neither the node nor the log"},
	{"cmd/picket/witnessd", []string{"cmd/picket/control", "consensus/vote/witness", "consensus/raftnode/pki"}, false, "it keeps votes for clusters, and is no node of any: it knows no log and runs nothing"},
	{"cmd/picket/logins", []string{"cmd/picket/control", "cmd/picket/cluster", "cmd/picket/web", "consensus/raftnode/mesh"}, false, "who may look at the page is known without the log, and so without a majority"},
	{"cmd/picket/cli", []string{"cmd/picket/control", "cmd/picket/config", "cmd/picket/doctor", "cmd/picket/convert", "cmd/picket/operate", "cmd/picket/status/headline", "cmd/picket/web", "cmd/picket/witnessd", "consensus/vote/witness"}, false, "what the command line shows comes over the socket, or it would work on one node only; of operate it takes the command lines of the verbs, which stand beside what the leader does"},
	{"cmd/picket/cluster", []string{"cmd/picket/control", "consensus/core", "consensus/driver", "consensus/raftnode", "heartbeat"}, false, "the log and the other nodes as the packages of the daemon see them: it knows none of those"},
	{"cmd/picket/status", []string{"cmd/picket/control", "cmd/picket/config", "cmd/picket/cluster", "consensus", "fencing", "heartbeat", "resources"}, false, "it shows what the core and the other packages know, and changes nothing"},
	{"cmd/picket/alerts", []string{"cmd/picket/control", "cmd/picket/cluster", "cmd/picket/status", "consensus/core", "consensus/plan", "fencing/call", "heartbeat", "resources/process", "resources/script"}, false, "it tells people what status shows, and changes nothing but what was told"},
	{"cmd/picket/operate", []string{"cmd/picket/control", "cmd/picket/config", "cmd/picket/cluster", "cmd/picket/status", "consensus", "fencing", "resources"}, false, "a verb is a command of the log and a sentence: what the machine has to do for it the node hands in"},
	{"cmd/picket/machine", []string{"cmd/picket/config", "cmd/picket/control", "cmd/picket/cluster", "consensus", "fencing", "heartbeat", "resources"}, false, "it does what it is told with resources, fence devices, links and the watchdog of this machine: why is decided elsewhere"},
	{"cmd/picket/replicas", []string{"cmd/picket/control", "cmd/picket/cluster", "consensus/core", "consensus/raftnode/mesh", "resources"}, false, "it keeps this node's copies by what the log says, and promotes none but for the core"},
	{"cmd/picket/members", []string{"cmd/picket/config", "cmd/picket/control", "cmd/picket/cluster", "consensus/core", "consensus/plan", "consensus/raftnode", "heartbeat", "cmd/picket/unitfiles"}, false, "who belongs to the cluster, and how it proves that: it knows nothing of what a node runs"},
	{"cmd/picket/shadow", []string{"cmd/picket/control", "cmd/picket/cluster", "cmd/picket/machine", "consensus/core", "consensus/driver", "consensus/plan", "fencing", "resources"}, false, "it looks at what others run, and stands in for what would touch the machine"},
	{"cmd/picket/daemon", []string{"cmd/picket/config", "cmd/picket/node", "cmd/picket/machine", "cmd/picket/shadow", "consensus/core", "fencing/watchdog", "resources"}, false, "the process around a node: signals, the service manager, execve"},
	{"cmd/picket/node", []string{"cmd/picket/alerts", "cmd/picket/cluster", "cmd/picket/config", "cmd/picket/control", "cmd/picket/logins", "cmd/picket/machine", "cmd/picket/members", "cmd/picket/operate", "cmd/picket/replicas", "cmd/picket/shadow", "cmd/picket/status", "cmd/picket/web", "consensus", "fencing", "heartbeat", "packaging", "resources"}, false, "the one place that wires all; not cli, and nothing of the laboratory"},
	{"cmd/picket/status/headline", []string{"cmd/picket/control"}, true, "what is read first is a function of a status; of control it takes the types"},
	{"cmd/picket/alerts/compose", []string{"cmd/picket/control", "cmd/picket/status/headline"}, true, "what is told, and when, is a function of what a leader sees"},
	{"cmd/picket", []string{"cmd/picket", "packaging"}, false, "flags and signals"},
	{"cmd/picket-lab", []string{"integration/netlab", "integration/bmcsim", "integration/check"}, false, "the laboratory starts the real binary as processes: it must not share its code"},
	{"integration/bmcsim", []string{"fencing"}, false, "a BMC: of picket it needs the spelling of a UUID and no more"},
	{"integration", []string{}, false, "observers that are not picket: they must not share its mistakes"},
	{"packaging", []string{}, false, "files"},
	{"packaging/manual", []string{"cmd/picket/cli"}, false, "the man pages say what the commands say of themselves"},
}

// testOnlyPackages lists the packages that only tests may import, each with its purpose.
var testOnlyPackages = map[string]string{
	"consensus/internal/scenario":        "the language of the golden stories",
	"consensus/vote/votetest":            "the contract that every store of a vote keeps",
	"fencing/internal/memnet":            "an in-memory network for fence devices",
	"resources/internal/proctest":        "helpers for tests that start processes",
	"consensus/raftnode/internal/memnet": "an in-memory network for Raft nodes",
	"integration/freeport":               "the look for a free port of loopback",
	"integration/hooksim":                "receivers of webhooks that refuse what the real ones refuse",
	"integration/smtptest":               "a mail server that keeps what it gets",
	"integration/property":               "property tests with a fixed seed",
	"integration/tempdir":                "a temporary directory that suits sockets and scripts",
	"integration/terminal":               "a terminal to type at",
	"integration/testlog":                "what is logged while a test looks at it",
	"integration/testns":                 "namespaces of a test's own: network, mounts",
	"integration/tier":                   "the choice between the default and the slow tier of tests",
	"integration/wait":                   "waiting for what others do, with a bound",

	"cmd/picket/convert/converttest": "what the tests of all readers check",
}

// pureRoots lists the packages that are pure although their subpackages are not.
var pureRoots = []string{"fencing", "resources", "heartbeat", "consensus/vote"}

// findRule returns the most specific rule for dir, or nil if there is none.
func findRule(dir string) *importRule {
	var best *importRule
	for i := range importRules {
		r := &importRules[i]
		if (dir == r.dir || strings.HasPrefix(dir, r.dir+"/")) && (best == nil || len(r.dir) > len(best.dir)) {
			best = r
		}
	}
	return best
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
		t.Fatalf("only %d files were found: the scan is blind", len(files))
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
			t.Errorf("a rule names %s, and there is no such directory", dir)
		}
	}
	for _, r := range importRules {
		exists(r.dir)
		for _, dir := range r.allowed {
			exists(dir)
		}
	}
	for _, dir := range sharedPackages {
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

// TestImports checks that every package has an import rule and follows it. Test files may import any package.
func TestImports(t *testing.T) {
	for _, f := range sourceFiles(t) {
		r := findRule(f.dir)
		if r == nil {
			if f.dir != "consensus" {
				t.Errorf("%s: no rule names this package", f.path)
			}
			continue
		}
		for _, imp := range importPaths(f) {
			to, ok := strings.CutPrefix(imp, module+"/")
			if !ok || f.isTest {
				continue
			}
			if why, ok := testOnlyPackages[to]; ok {
				t.Errorf("%s imports %s: only tests may, it is %s", f.path, to, why)
			}
			if !slices.Contains(sharedPackages, to) && !isWithin(to, r.allowed) && !isWithin(to, []string{r.dir}) || (slices.Contains(sharedPackages[:2], r.dir) && to != r.dir) {
				t.Errorf("%s imports %s: not allowed, %s", f.path, to, r.reason)
			}
			if root := strings.SplitN(to, "/", 2)[0]; r.dir == "consensus/core" && root == to[:min(len(to), len(root))] && slices.Contains(pureRoots, root) && to != root {
				t.Errorf("%s imports %s: core sees only the contract at the root", f.path, to)
			}
		}
	}
}

// TestProductDoesNotImportLab checks that cmd/picket and consensus do not import the integration packages.
// Their tests may import only the BMC simulator and testOnlyPackages from there.
func TestProductDoesNotImportLab(t *testing.T) {
	for _, f := range sourceFiles(t) {
		for _, imp := range importPaths(f) {
			to, _ := strings.CutPrefix(imp, module+"/")
			if f.isTest && (to == "integration/bmcsim" || testOnlyPackages[to] != "") {
				continue
			}
			if strings.HasPrefix(imp, module+"/integration") && isWithin(f.dir, []string{"cmd/picket", "consensus"}) {
				t.Errorf("%s imports %s: a lab must not reach into the product, nor the product into a lab", f.path, imp)
			}
		}
	}
}

// impureImports lists the packages that a pure package must not import, each with the reason.
var impureImports = map[string]string{
	"os":                        "the system is not an input that can be replayed",
	"os/exec":                   "the system is not an input that can be replayed",
	"net":                       "addresses are net/netip; sockets live elsewhere",
	"math/rand":                 "randomness is an input",
	"math/rand/v2":              "randomness is an input",
	"crypto/rand":               "randomness is an input",
	"sync":                      "one machine, one caller",
	"sync/atomic":               "one machine, one caller",
	"log":                       "what is to be said is returned",
	module + "/consensus/netif": "the system is not an input that can be replayed",
	"log/slog":                  "what is to be said is returned",
	"syscall":                   "the system is not an input that can be replayed",
}

var clockFunctions = []string{"Now", "Since", "Until", "After", "AfterFunc", "NewTimer", "NewTicker", "Tick", "Sleep"}

func isPure(dir string) bool {
	r := findRule(dir)
	return r != nil && ((r.pure && dir == r.dir) || slices.Contains(pureRoots, dir))
}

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
					t.Errorf("%s: time.%s in a pure package: time is an input", at(), x.Sel.Name)
				}
			case *ast.Ident:
				if x.Name == "float64" || x.Name == "float32" {
					t.Errorf("%s: a float in a pure package: it need not be equal on every machine", at())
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
		t.Errorf("only %d pure files were found: the scan is blind", n)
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
				t.Errorf("%s: init: registration at start-up hides who depends on whom", f.path)
			}
			if isPure(f.dir) && fn.Name.IsExported() && hasExportedReceiver(fn) && fn.Doc == nil {
				t.Errorf("%s: %s is exported and not explained", f.fset.Position(fn.Pos()), fn.Name.Name)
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
				t.Errorf("%s: type %s is exported and not explained", f.fset.Position(s.Pos()), s.Name.Name)
			}
		case *ast.ValueSpec:
			if s.Names[0].IsExported() && d.Doc == nil && s.Doc == nil && s.Comment == nil {
				t.Errorf("%s: %s is exported and not explained", f.fset.Position(s.Pos()), s.Names[0].Name)
			}
		}
	}
}
