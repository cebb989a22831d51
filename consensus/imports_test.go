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
	"consensus/netif", "consensus/atomicfile", "consensus/backlog", "consensus/redact", "consensus/launcher", "consensus/lazyregexp",
}

var importRules = []importRule{
	{"consensus/ids", []string{}, true, "every package imports it, so it must be a leaf"},
	{"consensus/reason", []string{}, true, "every package imports it, so it must be a leaf"},
	{"consensus/state", []string{"consensus/ids", "consensus/reason", "consensus/lease", "fencing"}, true, "the same entries must produce the same bytes on every node; it needs only the report types of fencing and the bounds that lease computes"},
	{"consensus/atomicfile", []string{}, false, "it is a leaf utility that every package uses to replace files"},
	{"consensus/backlog", []string{}, false, "it is a leaf utility that provides non-blocking logging to every package"},
	{"consensus/redact", []string{}, false, "it is a leaf utility, so that all packages remove secrets in the same way"},
	{"consensus/lazyregexp", []string{}, false, "it is a leaf utility that keeps every package from slowing down the start of the program"},
	{"consensus/launcher", []string{}, false, "it is a leaf utility through which both resources and fencing start external programs"},
	{"consensus/plan", []string{"fencing"}, true, "a decision must be a function of the state and the facts, so that it can be replayed"},
	{"consensus/lease", []string{}, true, "it is critical for safety, and depends only on the times that it is given"},
	{"consensus/vote", []string{"consensus/ids"}, false, "it defines and implements witness stores, which make no decisions"},
	{"consensus/vote/disk", []string{"consensus/vote/internal", "resources/reservation"}, false, "it shares only the code that finds SCSI paths and sends SCSI commands"},
	{"consensus/vote/witness", []string{"consensus/raftnode/pki", "fencing/names"}, false, "it needs only the keys that identify nodes, and name resolution that works without a name server"},
	{"consensus/vote/sel", []string{"fencing/ipmi", "fencing/call", "fencing/device"}, false, "all access to a BMC must go through the safeguards of fencing"},
	{"consensus/vote/stores", []string{"consensus/vote", "fencing/device"}, false, "it only maps the address of a witness store to its kind"},
	{"consensus/core", []string{"consensus/plan", "consensus/lease", "fencing", "resources", "heartbeat"}, true, "both driver and sim run this state machine, so it may use interfaces but no devices or sockets"},
	{"consensus/internal/scenario", []string{"fencing"}, true, "it only implements the script language of the scenario tests"},
	{"consensus/sim", []string{"consensus/core", "consensus/plan", "consensus/lease", "fencing", "resources", "heartbeat"}, false, "it must run the production core, because testing another implementation would prove nothing"},
	{"consensus/model", []string{"fencing"}, true, "it explores the real state machine under arbitrary proposals, so it must not depend on the planner or the core"},
	{"consensus/model/internal/search", []string{}, true, "it is a breadth-first search that is independent of any model"},
	{"consensus/model/internal/deadline", []string{"consensus/model/internal/search", "consensus/lease"}, true, "it models the address deadline with the real state machine"},
	{"consensus/model/internal/drain", []string{"consensus/model/internal/search"}, true, "it models the drain lock with the real state machine, and without the planner"},
	{"consensus/model/witness", []string{"consensus/model/internal/search"}, true, "it models Raft and the witness vote, and calls only the pure functions of package vote"},
	{"consensus/model/replica", []string{"consensus/model/internal/search", "consensus/core", "resources"}, true, "it models the in-sync set with the real state machine and the real replica plan"},
	{"consensus/driver", []string{"consensus/core", "consensus/plan", "consensus/lease", "fencing", "resources", "heartbeat"}, false, "it performs the actions that core requests, through interfaces that the packages of cmd/picket implement"},
	{"consensus/raftnode", []string{}, false, "it handles only bytes and node names, and must not interpret the Raft log"},
	{"consensus/clusterfile", []string{}, true, "it is a leaf that lets packages read their configuration entries independently of the parser"},
	{"fencing", []string{"consensus/clusterfile"}, false, "fence devices make no decisions, and are independent of heartbeats and resources"},
	{"fencing/agent/known", []string{}, true, "it is a leaf with static tables about fence agents"},
	{"resources", []string{"consensus/clusterfile"}, false, "resources make no decisions, and are independent of heartbeats and fencing"},
	{"consensus/netif", []string{}, false, "it is a leaf utility, so that all packages resolve interface names in the same way"},
	{"heartbeat", []string{}, false, "the failure detector only observes, and other packages decide how to react"},
	{"cmd/picket/plaintext", []string{}, true, "it is a leaf that only converts bytes to text"},
	{"cmd/picket/config", []string{"consensus/clusterfile", "cmd/picket/plaintext", "fencing", "resources", "heartbeat"}, false, "it only parses configuration files, using the parsers of the packages that own each syntax"},
	{"cmd/picket/convert/captured", []string{"cmd/picket/plaintext"}, true, "it only extracts a configuration from text that was captured from a terminal, an email or a log"},
	{"cmd/picket/convert", []string{"cmd/picket/plaintext", "cmd/picket/convert/captured"}, true, "it is shared by all importers, and must not depend on any of them"},
	{"cmd/picket/convert/internal/words", []string{}, true, "it is a leaf that only records which words of a line were used"},
	{"cmd/picket/convert/converttest", []string{"cmd/picket/config", "cmd/picket/convert"}, false, "it only provides helpers for the tests of the importers"},
	{"cmd/picket/convert/heartbeat", []string{"cmd/picket/plaintext", "cmd/picket/convert"}, true, "the conversion must depend only on the text of the Heartbeat files"},
	{"cmd/picket/convert/pacemaker", []string{"cmd/picket/plaintext", "cmd/picket/convert", "fencing/agent/known"}, true, "the conversion must depend only on the text of the Pacemaker configuration"},
	{"cmd/picket/convert/keepalived", []string{"consensus/lease", "cmd/picket/plaintext", "cmd/picket/convert"}, true, "the conversion must depend only on the text of the keepalived files"},
	{"cmd/picket/control", []string{"cmd/picket/config"}, false, "it defines the API between the daemon and its clients"},
	{"cmd/picket/internal/waitfor", []string{"cmd/picket/control"}, true, "whether a condition holds must be a function of the status"},
	{"cmd/picket/internal/history", []string{"cmd/picket/control", "consensus/lease"}, true, "incidents and downtime must be a function of the events and the status"},
	{"cmd/picket/internal/inbound", []string{"cmd/picket/control", "cmd/picket/cluster", "consensus/raftnode/mesh", "heartbeat"}, false, "it only sends and receives test packets"},
	{"cmd/picket/internal/health", []string{"cmd/picket/control", "consensus/core"}, false, "it answers unauthenticated clients, so it may only read what the core and the replicas have published"},
	{"cmd/picket/unitfiles", []string{"packaging"}, false, "it only provides systemd unit files to the packages that write or inspect them"},
	{"cmd/picket/doctor", []string{"cmd/picket/control", "cmd/picket/config", "cmd/picket/unitfiles", "fencing", "heartbeat/linkmon", "heartbeat/ping"}, false, "it must work while the daemon is down, so it uses only the control socket and the daemon's code for examining watchdogs and the network"},
	{"cmd/picket/web", []string{"cmd/picket/control"}, false, "the web UI shows only what the control socket returns, and has no access to the node or the Raft log"},
	{"cmd/picket/witnessd", []string{"cmd/picket/control", "consensus/vote/witness", "consensus/raftnode/pki"}, false, "the witness server stores votes but is not a cluster node, so it has no Raft log and runs no resources"},
	{"cmd/picket/logins", []string{"cmd/picket/control", "cmd/picket/cluster", "cmd/picket/web", "consensus/raftnode/mesh"}, false, "web UI logins must work without the Raft log, and thus without quorum"},
	{"cmd/picket/cli", []string{"cmd/picket/internal/bootstrap/secret", "cmd/picket/control", "cmd/picket/config", "cmd/picket/doctor", "cmd/picket/convert", "cmd/picket/operate", "cmd/picket/status/headline", "cmd/picket/internal/waitfor", "cmd/picket/web", "cmd/picket/witnessd", "consensus/vote/witness", "resources/postgresql"}, false, "the CLI must get its data from the control socket in order to work on every node; it imports operate only for the command-line definitions of the operations, and postgresql only for the requests and responses that pass through that socket"},
	{"cmd/picket/cluster", []string{"consensus/plan", "cmd/picket/control", "consensus/core", "consensus/driver", "consensus/raftnode", "heartbeat"}, false, "it gives the daemon's packages access to the Raft log and the peers, and must not depend on those packages"},
	{"cmd/picket/status", []string{"cmd/picket/internal/history", "cmd/picket/control", "cmd/picket/config", "cmd/picket/cluster", "consensus", "fencing", "heartbeat", "resources"}, false, "it only reports the state of the core and the other packages, and changes nothing"},
	{"cmd/picket/alerts", []string{"cmd/picket/control", "cmd/picket/cluster", "cmd/picket/status", "consensus/core", "consensus/plan", "fencing/call", "heartbeat", "resources/process", "resources/script"}, false, "it sends notifications about the status, and changes only the record of sent alerts"},
	{"cmd/picket/operate", []string{"cmd/picket/internal/nfsserver", "cmd/picket/internal/bootstrap/secret", "cmd/picket/control", "cmd/picket/config", "cmd/picket/cluster", "cmd/picket/status", "consensus", "fencing", "resources"}, false, "an operation consists of a log command and a message, and the node supplies any local action that it needs"},
	{"cmd/picket/internal/nfsserver", []string{"consensus/launcher"}, false, "it only reads and judges the settings of an NFS server"},
	{"cmd/picket/internal/addrfilter", []string{"resources/deadline"}, false, "it only enforces the deadlines that it is given"},
	{"cmd/picket/machine", []string{"cmd/picket/internal/addrfilter", "cmd/picket/config", "cmd/picket/control", "cmd/picket/cluster", "consensus", "fencing", "heartbeat", "resources"}, false, "it operates this machine's resources, fence devices, links and watchdog on request, and makes no decisions"},
	{"cmd/picket/replicas", []string{"cmd/picket/internal/health", "cmd/picket/control", "cmd/picket/cluster", "consensus/core", "consensus/raftnode/mesh", "resources"}, false, "it maintains the local replicas according to the Raft log, and promotes one only when the core requests it"},
	{"cmd/picket/members", []string{"cmd/picket/config", "cmd/picket/control", "cmd/picket/cluster", "consensus/core", "consensus/plan", "consensus/raftnode", "heartbeat", "cmd/picket/unitfiles"}, false, "it handles membership and authentication, and is independent of what a node runs"},
	{"cmd/picket/internal/finalize", []string{"cmd/picket/cluster"}, false, "it only decides when to propose the new log format"},
	{"cmd/picket/internal/bootstrap", []string{"cmd/picket/config", "cmd/picket/control", "cmd/picket/cluster", "cmd/picket/members", "cmd/picket/operate", "consensus/raftnode", "heartbeat/wire"}, false, "it only decides when to call init and join, and uses the daemon's transport"},
	{"cmd/picket/internal/bootstrap/decide", []string{}, true, "the simulation must run the same rules as the command"},
	{"cmd/picket/internal/bootstrap/secret", []string{}, false, "it is a leaf, so that the code which handles the secret stays small"},
	{"cmd/picket/shadow", []string{"cmd/picket/control", "cmd/picket/cluster", "cmd/picket/machine", "consensus/core", "consensus/driver", "consensus/plan", "fencing", "resources"}, false, "it observes another cluster manager, and replaces the components that would change the machine"},
	{"cmd/picket/daemon", []string{"cmd/picket/config", "cmd/picket/node", "cmd/picket/machine", "cmd/picket/shadow", "consensus/core", "fencing/watchdog", "resources"}, false, "it only manages the process around a node: signals, the service manager and execve"},
	{"cmd/picket/node", []string{"cmd/picket/internal/finalize", "cmd/picket/internal/inbound", "cmd/picket/internal/health", "cmd/picket/internal/bootstrap", "cmd/picket/alerts", "cmd/picket/cluster", "cmd/picket/config", "cmd/picket/control", "cmd/picket/logins", "cmd/picket/machine", "cmd/picket/members", "cmd/picket/operate", "cmd/picket/replicas", "cmd/picket/shadow", "cmd/picket/status", "cmd/picket/web", "consensus", "fencing", "heartbeat", "packaging", "resources"}, false, "it wires the daemon's packages together, but must not depend on the CLI or the test lab"},
	{"cmd/picket/status/headline", []string{"cmd/picket/control"}, true, "the headline must be a function of the status, and needs only the types of control"},
	{"cmd/picket/alerts/compose", []string{"cmd/picket/control", "cmd/picket/status/headline"}, true, "the content and timing of alerts must be a function of the leader's view"},
	{"cmd/picket", []string{"cmd/picket", "packaging"}, false, "it only handles flags and signals"},
	{"cmd/picket-lab", []string{"integration/netlab", "integration/bmcsim", "integration/check"}, false, "the test lab runs the real binary in separate processes, and must not share its code"},
	{"integration/bmcsim", []string{"fencing"}, false, "the BMC simulator needs only picket's UUID format"},
	{"integration", []string{}, false, "the observers must be independent of picket, so that they do not share its bugs"},
	{"packaging", []string{}, false, "it contains only files"},
	{"packaging/manual", []string{"cmd/picket/cli"}, false, "the man pages are generated from the help of the commands"},
}

// testOnlyPackages lists the packages that only tests may import, each with its purpose.
var testOnlyPackages = map[string]string{
	"consensus/internal/scenario":        "the script language of the scenario tests",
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

	"cmd/picket/convert/converttest": "the checks that the tests of all importers share",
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
				t.Errorf("%s: this package has no entry in importRules", f.path)
			}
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
			if !slices.Contains(sharedPackages, to) && !isWithin(to, r.allowed) && !isWithin(to, []string{r.dir}) || (slices.Contains(sharedPackages[:2], r.dir) && to != r.dir) {
				t.Errorf("%s imports %s: not allowed for this package: %s", f.path, to, r.reason)
			}
			if root := strings.SplitN(to, "/", 2)[0]; r.dir == "consensus/core" && root == to[:min(len(to), len(root))] && slices.Contains(pureRoots, root) && to != root {
				t.Errorf("%s imports %s: core may import only the root package, not its subpackages", f.path, to)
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
				t.Errorf("%s imports %s: production code must not depend on the test lab", f.path, imp)
			}
		}
	}
}

// impureImports lists the packages that a pure package must not import, each with the reason.
var impureImports = map[string]string{
	"os":                        "calls to the operating system cannot be replayed",
	"os/exec":                   "calls to the operating system cannot be replayed",
	"net":                       "use net/netip for addresses, and open sockets in another package",
	"math/rand":                 "the caller must supply random values",
	"math/rand/v2":              "the caller must supply random values",
	"crypto/rand":               "the caller must supply random values",
	"sync":                      "a pure package is called from a single goroutine",
	"sync/atomic":               "a pure package is called from a single goroutine",
	"log":                       "return messages to the caller instead of logging them",
	module + "/consensus/netif": "calls to the operating system cannot be replayed",
	"log/slog":                  "return messages to the caller instead of logging them",
	"syscall":                   "calls to the operating system cannot be replayed",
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
