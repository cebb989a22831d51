package packaging

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// decoderCalls lists the functions that decode bytes which may come from outside the process.
var decoderCalls = []string{"json.Unmarshal", "json.NewDecoder", "yaml.Unmarshal", "yaml.NewDecoder", "pem.Decode", "x509.ParseCertificate", "x509.ParseCertificateRequest",
	"x509.ParseECPrivateKey", "x509.ParsePKCS8PrivateKey", "hex.DecodeString", "binary.Uvarint", "binary.BigEndian.Uint16", "binary.BigEndian.Uint32", "binary.BigEndian.Uint64",
	"binary.LittleEndian.Uint16", "binary.LittleEndian.Uint32"}

// exemptFiles lists the files that call a decoder but need no fuzz target of their own, each with the reason.
var exemptFiles = map[string]string{
	"cmd/picket/doctor/probe.go":           "a file that FuzzRecords reads, too",
	"cmd/picket/doctor/probe_firewall.go":  "what programs of this machine print: a check that says it cannot tell, at worst",
	"cmd/picket/operate/operate.go":        "answers and commands of nodes of the cluster: the types of control (FuzzOperate, FuzzAnswers)",
	"cmd/picket/operate/fence_check.go":    "what nodes of the cluster found of a fence device, for people and for whether a drill is tried",
	"cmd/picket/cluster/errors.go":         "an error of a node of the cluster: the type of control (FuzzAnswers)",
	"cmd/picket/status/status.go":          "answers of nodes of the cluster: the types of control (FuzzAnswers)",
	"cmd/picket/witnessd/admin.go":         "names from root of this machine, which are checked, and the answers of its own witness",
	"cmd/picket/config/node.go":            "one value of a file that FuzzParseNode reads",
	"cmd/picket/node/host.go":              "random bytes that it has drawn itself",
	"cmd/picket/machine/life_signs.go":     "a list of sentences of a node of the cluster, for people; what cannot be read says nothing",
	"cmd/picket/machine/hardware_addrs.go": "hardware addresses from a node of the cluster, which are only compared",
	"cmd/picket/machine/watchdog_drill.go": "answers of nodes of the cluster: the types of control (FuzzAnswers)",
	"cmd/picket/status/reports.go":         "answers of nodes of the cluster: the types of control (FuzzAnswers)",
	"consensus/state/diff.go":              "a resource that it has written itself in the line before",
	"resources/process/keeper.go":          "the pipes between the daemon and the keeper that it has started itself",
	"consensus/raftnode/fsm.go":            "a head of fixed length before FuzzDecodeState's bytes, under raft's checksum",
	"consensus/raftnode/snapshots.go":      "a head of fixed length before FuzzDecodeState's bytes, under raft's checksum",
}

// productRoots lists the directories whose decoders must be fuzzed. The integration directory is left out
// because, apart from integration/report, it decodes only data that it has produced itself.
var productRoots = []string{"cmd/picket", "consensus", "fencing", "heartbeat", "resources"}

type fuzzTarget struct{ class, dir, name string }

// readFuzzList parses fuzz.list and returns the targets and the files that they cover. It fails the test if a
// listed file does not exist.
func readFuzzList(t *testing.T) (targets []fuzzTarget, covered map[string]bool) {
	t.Helper()
	raw, err := os.ReadFile("fuzz.list")
	if err != nil {
		t.Fatal(err)
	}
	covered = map[string]bool{}
	for i, l := range strings.Split(strings.TrimSpace(string(raw)), "\n") {
		if strings.HasPrefix(l, "#") {
			continue
		}
		f := strings.Split(l, "\t")
		if len(f) != 5 || (f[0] != "open" && f[0] != "inner") {
			t.Fatalf("fuzz.list:%d: want class, package, target, files, what, with tabs between: %s", i+1, l)
		}
		targets = append(targets, fuzzTarget{f[0], f[1], f[2]})
		for _, x := range strings.Fields(f[3]) {
			if !strings.Contains(x, "/") {
				x = path.Join(f[1], x)
			}
			if _, err := os.Stat(filepath.Join("..", x)); err != nil {
				t.Errorf("fuzz.list:%d: %v", i+1, err)
			}
			covered[x] = true
		}
	}
	return targets, covered
}

// forEachGoFile parses each Go file under a directory of the repository and calls f with it.
func forEachGoFile(t *testing.T, root string, f func(name string, file *ast.File)) {
	t.Helper()
	err := filepath.WalkDir(filepath.Join("..", root), func(p string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.HasSuffix(p, ".go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), p, nil, parser.SkipObjectResolution)
		if err == nil {
			f(filepath.ToSlash(strings.TrimPrefix(p, "../")), file)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// TestFuzzTargets checks that fuzz.list names every fuzz target, and no target that does not exist.
func TestFuzzTargets(t *testing.T) {
	targets, _ := readFuzzList(t)
	listed, found := map[string]bool{}, map[string]bool{}
	for _, x := range targets {
		listed[x.dir+" "+x.name] = true
	}
	for _, root := range append([]string{"integration", "packaging"}, productRoots...) {
		forEachGoFile(t, root, func(name string, file *ast.File) {
			for _, d := range file.Decls {
				fn, ok := d.(*ast.FuncDecl)
				if ok && fn.Recv == nil && strings.HasPrefix(fn.Name.Name, "Fuzz") && strings.HasSuffix(name, "_test.go") {
					found[path.Dir(name)+" "+fn.Name.Name] = true
				}
			}
		})
	}
	for x := range found {
		if !listed[x] {
			t.Errorf("%s is not in packaging/fuzz.list: add it, with the class of whoever can send what it reads", x)
		}
	}
	for x := range listed {
		if !found[x] {
			t.Errorf("packaging/fuzz.list names %s, which does not exist", x)
		}
	}
}

// TestEveryDecoderIsFuzzed checks that every file that calls a decoder is covered by a fuzz target or listed in
// exemptFiles, and that every exemption is still needed.
func TestEveryDecoderIsFuzzed(t *testing.T) {
	_, covered := readFuzzList(t)
	used := map[string]bool{}
	for _, root := range productRoots {
		forEachGoFile(t, root, func(name string, file *ast.File) {
			if strings.HasSuffix(name, "_test.go") || strings.Contains(name, "/internal/") || strings.HasPrefix(name, "consensus/sim/") {
				return
			}
			call := ""
			ast.Inspect(file, func(n ast.Node) bool {
				if c, ok := n.(*ast.CallExpr); ok && slices.Contains(decoderCalls, selectorName(c.Fun)) {
					call = selectorName(c.Fun)
				}
				return true
			})
			if used[name] = call != ""; call != "" && !covered[name] && exemptFiles[name] == "" {
				t.Errorf("%s calls %s and no fuzz target covers it: write one and add it to packaging/fuzz.list", name, call)
			}
		})
	}
	for name, why := range exemptFiles {
		if why != "" && !used[name] {
			t.Errorf("%s is excused and reads nothing: take it out", name)
		}
	}
}

// selectorName returns the source text of an identifier or a chain of selectors, such as a.b.c. Any other
// operand is shown as "?".
func selectorName(e ast.Expr) string {
	switch x := e.(type) {
	case *ast.Ident:
		return x.Name
	case *ast.SelectorExpr:
		return selectorName(x.X) + "." + x.Sel.Name
	}
	return "?"
}
