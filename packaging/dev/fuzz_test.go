package dev_test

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
	"cmd/picket/doctor/probe.go":                  "decodes a file that FuzzRecords also covers",
	"internal/api/operate/operate.go":             "decodes messages from cluster nodes into the types of package control, which FuzzOperate and FuzzAnswers cover",
	"internal/api/operate/fence_check.go":         "decodes fence device checks from cluster nodes, which are only displayed or decide whether a drill is attempted",
	"internal/daemon/cluster/errors.go":           "decodes errors from cluster nodes into control.Error, which FuzzAnswers covers",
	"internal/report/status/status.go":            "decodes responses from cluster nodes into the types of package control, which FuzzAnswers covers",
	"internal/witnessd/admin.go":                  "decodes requests from the local root user, whose names are validated, and responses from the local witness server",
	"internal/config/node.go":                     "decodes one value of a file that FuzzParseNode covers",
	"internal/daemon/machine/connections.go":      "decodes addresses and ports from cluster nodes, which are only used to address packets",
	"resources/ip/clients.go":                     "sums a header that it has built itself",
	"resources/ip/connections.go":                 "decodes fixed-size structures from the kernel",
	"internal/daemon/node/host.go":                "decodes random bytes that it has generated itself",
	"internal/daemon/links/life_signs.go":         "decodes human-readable messages from cluster nodes; an invalid response is ignored",
	"internal/daemon/machine/hardware_addrs.go":   "decodes hardware addresses from cluster nodes, which are only compared",
	"internal/daemon/watchdogs/watchdog_drill.go": "decodes responses from cluster nodes into the types of package control, which FuzzAnswers covers",
	"internal/report/status/reports.go":           "decodes responses from cluster nodes into the types of package control, which FuzzAnswers covers",
	"internal/daemon/finalize/finalize.go":        "decodes two times and a number from the node's own file, which is discarded if it is invalid",
	"internal/api/operate/switchover_loss.go":     "decodes one string from a cluster node, which is only displayed",
	"resources/postgresql/tls.go":                 "reads only the signature algorithm of the server's own certificate",
	"consensus/state/diff.go":                     "decodes a resource that it has just encoded itself",
	"resources/process/keeper.go":                 "decodes messages on the pipes between the daemon and a keeper process that the daemon started",
	"consensus/raftnode/fsm.go":                   "reads a fixed-length header, protected by Raft's checksum, in front of the bytes that FuzzDecodeState covers",
	"consensus/raftnode/snapshots.go":             "reads a fixed-length header, protected by Raft's checksum, in front of the bytes that FuzzDecodeState covers",
}

// productRoots lists the directories whose decoders must be fuzzed. The integration directory is left out
// because, apart from integration/report, it decodes only data that it has produced itself.
var productRoots = []string{"cmd/picket", "consensus", "fencing", "heartbeat", "internal", "resources"}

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
			t.Fatalf("fuzz.list:%d: want class, package, target, files and description, separated by tabs: %s", i+1, l)
		}
		targets = append(targets, fuzzTarget{f[0], f[1], f[2]})
		for _, x := range strings.Fields(f[3]) {
			if !strings.Contains(x, "/") {
				x = path.Join(f[1], x)
			}
			if _, err := os.Stat(filepath.Join("../..", x)); err != nil {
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
	err := filepath.WalkDir(filepath.Join("../..", root), func(p string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.HasSuffix(p, ".go") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), p, nil, parser.SkipObjectResolution)
		if err == nil {
			f(filepath.ToSlash(strings.TrimPrefix(p, "../../")), file)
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
			t.Errorf("%s is not in packaging/dev/fuzz.list: add it, with the class that says who can send its input", x)
		}
	}
	for x := range listed {
		if !found[x] {
			t.Errorf("packaging/dev/fuzz.list names %s, which does not exist", x)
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
			if strings.HasSuffix(name, "_test.go") || strings.Contains(name, "/testdata/") {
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
				t.Errorf("%s calls %s and no fuzz target covers it: write one and add it to packaging/dev/fuzz.list", name, call)
			}
		})
	}
	for name, why := range exemptFiles {
		if why != "" && !used[name] {
			t.Errorf("%s calls no decoder: remove it from exemptFiles", name)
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
