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
	"internal/netif", "internal/atomicfile", "internal/backlog", "internal/redact", "internal/launcher", "internal/lazyregexp",
}

var importRules = []importRule{
	{"consensus/ids", []string{}, true, "every package imports it, so it must be a leaf"},
	{"consensus/reason", []string{}, true, "every package imports it, so it must be a leaf"},
	{"consensus/state", []string{"consensus/ids", "consensus/reason", "consensus/lease", "fencing"}, true, "the same entries must produce the same bytes on every node; it needs only the report types of fencing and the bounds that lease computes"},
	{"internal/atomicfile", []string{}, false, "it is a leaf utility that every package uses to replace files"},
	{"internal/backlog", []string{}, false, "it is a leaf utility that provides non-blocking logging to every package"},
	{"internal/redact", []string{}, false, "it is a leaf utility, so that all packages remove secrets in the same way"},
	{"internal/lazyregexp", []string{}, false, "it is a leaf utility that keeps every package from slowing down the start of the program"},
	{"internal/launcher", []string{}, false, "it is a leaf utility through which both resources and fencing start external programs"},
	{"consensus/plan", []string{"fencing"}, true, "a decision must be a function of the state and the facts, so that it can be replayed"},
	{"consensus/lease", []string{}, true, "it is critical for safety, and depends only on the times that it is given"},
	{"consensus/vote", []string{"consensus/ids"}, false, "it defines and implements witness stores, which make no decisions"},
	{"consensus/vote/disk", []string{"consensus/vote/internal", "resources/reservation"}, false, "it shares only the code that finds SCSI paths and sends SCSI commands"},
	{"consensus/vote/witness", []string{"consensus/raftnode/pki", "fencing/names"}, false, "it needs only the keys that identify nodes, and name resolution that works without a name server"},
	{"consensus/vote/sel", []string{"fencing/ipmi", "fencing/call", "fencing/device"}, false, "all access to a BMC must go through the safeguards of fencing"},
	{"consensus/vote/stores", []string{"consensus/vote", "fencing/device"}, false, "it only maps the address of a witness store to its kind"},
	{"consensus/core", []string{"consensus/plan", "consensus/lease", "fencing", "resources", "heartbeat"}, true, "both driver and sim run this state machine, so it may use interfaces but no devices or sockets"},
	{"integration/scenario", []string{"fencing"}, true, "it only implements the script language of the scenario tests"},
	{"integration/sim", []string{"consensus/core", "consensus/plan", "consensus/lease", "fencing", "resources", "heartbeat"}, false, "it must run the production core, because testing another implementation would prove nothing"},
	{"integration/model", []string{"fencing"}, true, "it explores the real state machine under arbitrary proposals, so it must not depend on the planner or the core"},
	{"integration/model/internal/search", []string{}, true, "it is a breadth-first search that is independent of any model"},
	{"integration/model/internal/deadline", []string{"integration/model/internal/search", "consensus/lease"}, true, "it models the address deadline with the real state machine"},
	{"integration/model/internal/drain", []string{"integration/model/internal/search"}, true, "it models the drain lock with the real state machine, and without the planner"},
	{"integration/model/witness", []string{"integration/model/internal/search"}, true, "it models Raft and the witness vote, and calls only the pure functions of package vote"},
	{"integration/model/replica", []string{"integration/model/internal/search", "consensus/core", "resources"}, true, "it models the in-sync set with the real state machine and the real replica plan"},
	{"consensus/driver", []string{"consensus/core", "consensus/plan", "consensus/lease", "fencing", "resources", "heartbeat"}, false, "it performs the actions that core requests, through interfaces that the packages of cmd/picket implement"},
	{"consensus/raftnode", []string{}, false, "it handles only bytes and node names, and must not interpret the Raft log"},
	{"internal/clusterfile", []string{}, true, "it is a leaf that lets packages read their configuration entries independently of the parser"},
	{"fencing", []string{"internal/clusterfile"}, false, "fence devices make no decisions, and are independent of heartbeats and resources"},
	{"fencing/agent/known", []string{}, true, "it is a leaf with static tables about fence agents"},
	{"resources", []string{"internal/clusterfile"}, false, "resources make no decisions, and are independent of heartbeats and fencing"},
	{"internal/netif", []string{}, false, "it is a leaf utility, so that all packages resolve interface names in the same way"},
	{"heartbeat", []string{}, false, "the failure detector only observes, and other packages decide how to react"},
	{"internal/plaintext", []string{}, true, "it is a leaf that only converts bytes to text"},
	{"internal/config", []string{"internal/clusterfile", "internal/plaintext", "fencing", "resources", "heartbeat"}, false, "it only parses configuration files, using the parsers of the packages that own each syntax"},
	{"internal/importer/convert/captured", []string{"internal/plaintext"}, true, "it only extracts a configuration from text that was captured from a terminal, an email or a log"},
	{"internal/importer/convert", []string{"internal/plaintext", "internal/importer/convert/captured"}, true, "it is shared by all importers, and must not depend on any of them"},
	{"internal/importer/internal/words", []string{}, true, "it is a leaf that only records which words of a line were used"},
	{"internal/importer/converttest", []string{"internal/config", "internal/importer/convert"}, false, "it only provides helpers for the tests of the importers"},
	{"internal/importer/heartbeat", []string{"internal/plaintext", "internal/importer/convert"}, true, "the conversion must depend only on the text of the Heartbeat files"},
	{"internal/importer/pacemaker", []string{"internal/plaintext", "internal/importer/convert", "fencing/agent/known"}, true, "the conversion must depend only on the text of the Pacemaker configuration"},
	{"internal/importer/keepalived", []string{"consensus/lease", "internal/plaintext", "internal/importer/convert"}, true, "the conversion must depend only on the text of the keepalived files"},
	{"cmd/picket/control", []string{"internal/config"}, false, "it defines the API between the daemon and its clients"},
	{"cmd/picket/internal/waitfor", []string{"cmd/picket/control"}, true, "whether a condition holds must be a function of the status"},
	{"internal/report/history", []string{"cmd/picket/control", "consensus/lease"}, true, "incidents and downtime must be a function of the events and the status"},
	{"internal/daemon/inbound", []string{"cmd/picket/control", "internal/daemon/cluster", "consensus/raftnode/mesh", "heartbeat"}, false, "it only sends and receives test packets"},
	{"internal/api/health", []string{"cmd/picket/control", "consensus/core"}, false, "it answers unauthenticated clients, so it may only read what the core and the replicas have published"},
	{"internal/daemon/unitfiles", []string{"packaging"}, false, "it only provides systemd unit files to the packages that write or inspect them"},
	{"cmd/picket/doctor", []string{"cmd/picket/control", "internal/config", "internal/daemon/unitfiles", "fencing", "heartbeat/linkmon", "heartbeat/ping"}, false, "it must work while the daemon is down, so it uses only the control socket and the daemon's code for examining watchdogs and the network"},
	{"internal/api/web", []string{"cmd/picket/control"}, false, "the web UI shows only what the control socket returns, and has no access to the node or the Raft log"},
	{"internal/witnessd", []string{"cmd/picket/control", "consensus/vote/witness", "consensus/raftnode/pki"}, false, "the witness server stores votes but is not a cluster node, so it has no Raft log and runs no resources"},
	{"internal/api/logins", []string{"cmd/picket/control", "internal/daemon/cluster", "internal/api/web", "consensus/raftnode/mesh"}, false, "web UI logins must work without the Raft log, and thus without quorum"},
	{"cmd/picket/cli", []string{"internal/daemon/bootstrap/secret", "cmd/picket/control", "internal/config", "cmd/picket/doctor", "internal/importer/convert", "internal/api/operate", "internal/report/headline", "cmd/picket/internal/waitfor", "internal/api/web", "internal/witnessd", "consensus/vote/witness", "resources/postgresql"}, false, "the CLI must get its data from the control socket in order to work on every node; it imports operate only for the command-line definitions of the operations, and postgresql only for the requests and responses that pass through that socket"},
	{"internal/daemon/cluster", []string{"consensus/plan", "cmd/picket/control", "consensus/core", "consensus/driver", "consensus/raftnode", "heartbeat"}, false, "it gives the daemon's packages access to the Raft log and the peers, and must not depend on those packages"},
	{"internal/report/status", []string{"internal/report/history", "cmd/picket/control", "internal/config", "internal/daemon/cluster", "consensus", "fencing", "heartbeat", "resources"}, false, "it only reports the state of the core and the other packages, and changes nothing"},
	{"internal/report/alerts", []string{"cmd/picket/control", "internal/daemon/cluster", "internal/report/status", "consensus/core", "consensus/plan", "fencing/call", "heartbeat", "resources/process", "resources/script"}, false, "it sends notifications about the status, and changes only the record of sent alerts"},
	{"internal/api/operate", []string{"internal/api/examine/nfsserver", "internal/daemon/bootstrap/secret", "cmd/picket/control", "internal/config", "internal/daemon/cluster", "internal/report/status", "consensus", "fencing", "resources"}, false, "an operation consists of a log command and a message, and the node supplies any local action that it needs"},
	{"internal/api/examine/nfsserver", []string{"internal/launcher"}, false, "it only reads and judges the settings of an NFS server"},
	{"resources/deadline/addrfilter", []string{"resources/deadline"}, false, "it only enforces the deadlines that it is given"},
	{"internal/daemon/machine", []string{"resources/deadline/addrfilter", "internal/config", "cmd/picket/control", "internal/daemon/cluster", "consensus", "fencing", "heartbeat", "resources"}, false, "it operates this machine's resources, fence devices, links and watchdog on request, and makes no decisions"},
	{"internal/daemon/replicas", []string{"internal/api/health", "cmd/picket/control", "internal/daemon/cluster", "consensus/core", "consensus/raftnode/mesh", "resources"}, false, "it maintains the local replicas according to the Raft log, and promotes one only when the core requests it"},
	{"internal/daemon/members", []string{"internal/config", "cmd/picket/control", "internal/daemon/cluster", "consensus/core", "consensus/plan", "consensus/raftnode", "heartbeat", "internal/daemon/unitfiles"}, false, "it handles membership and authentication, and is independent of what a node runs"},
	{"internal/daemon/finalize", []string{"internal/daemon/cluster"}, false, "it only decides when to propose the new log format"},
	{"internal/daemon/bootstrap", []string{"internal/config", "cmd/picket/control", "internal/daemon/cluster", "internal/daemon/members", "internal/api/operate", "consensus/raftnode", "heartbeat/wire"}, false, "it only decides when to call init and join, and uses the daemon's transport"},
	{"internal/daemon/bootstrap/decide", []string{}, true, "the simulation must run the same rules as the command"},
	{"internal/daemon/bootstrap/secret", []string{}, false, "it is a leaf, so that the code which handles the secret stays small"},
	{"internal/daemon/shadow", []string{"cmd/picket/control", "internal/daemon/cluster", "internal/daemon/machine", "consensus/core", "consensus/driver", "consensus/plan", "fencing", "resources"}, false, "it observes another cluster manager, and replaces the components that would change the machine"},
	{"internal/daemon", []string{"internal/config", "internal/daemon/node", "internal/daemon/machine", "internal/daemon/shadow", "consensus/core", "fencing/watchdog", "resources"}, false, "it only manages the process around a node: signals, the service manager and execve"},
	{"internal/daemon/node", []string{"internal/daemon/finalize", "internal/daemon/inbound", "internal/api/health", "internal/daemon/bootstrap", "internal/report/alerts", "internal/daemon/cluster", "internal/config", "cmd/picket/control", "internal/api/logins", "internal/daemon/machine", "internal/daemon/members", "internal/api/operate", "internal/daemon/replicas", "internal/daemon/shadow", "internal/report/status", "internal/api/web", "consensus", "fencing", "heartbeat", "packaging", "resources"}, false, "it wires the daemon's packages together, but must not depend on the CLI or the test lab"},
	{"internal/report/headline", []string{"cmd/picket/control"}, true, "the headline must be a function of the status, and needs only the types of control"},
	{"internal/report/alerts/compose", []string{"cmd/picket/control", "internal/report/headline"}, true, "the content and timing of alerts must be a function of the leader's view"},
	{"cmd/picket", []string{"cmd/picket", "packaging"}, false, "it only handles flags and signals"},
	{"cmd/picket-lab", []string{"integration/netlab", "integration/bmcsim", "integration/check"}, false, "the test lab runs the real binary in separate processes, and must not share its code"},
	{"integration/bmcsim", []string{"fencing"}, false, "the BMC simulator needs only picket's UUID format"},
	{"integration", []string{}, false, "the observers must be independent of picket, so that they do not share its bugs"},
	{"packaging", []string{}, false, "it contains only files"},
	{"packaging/manual", []string{"cmd/picket/cli"}, false, "the man pages are generated from the help of the commands"},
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
	module + "/internal/netif": "calls to the operating system cannot be replayed",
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
