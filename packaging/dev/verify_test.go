//go:build integration && slow

package dev_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// writeVulnDB writes a vulnerability database (see go.dev/doc/security/vuln/database) with one entry, for the
// given function of package strings, and returns its URL.
func writeVulnDB(t *testing.T, function string) string {
	const modified = `"modified": "2026-01-01T00:00:00Z"`
	dir := t.TempDir()
	writeFiles(t, dir, map[string]string{
		"index/db.json":      `{` + modified + `}`,
		"index/modules.json": `[{"path": "stdlib", "vulns": [{"id": "GO-2026-9999", ` + modified + `}]}]`,
		"ID/GO-2026-9999.json": `{"id": "GO-2026-9999", ` + modified + `, "summary": "made up", "database_specific": {},
			"affected": [{"package": {"name": "stdlib", "ecosystem": "Go"}, "ranges": [{"type": "SEMVER", "events": [{"introduced": "0"}]}],
			"ecosystem_specific": {"imports": [{"path": "strings", "symbols": ["` + function + `"]}]}}]}`,
	})
	return "file://" + dir
}

func writeFiles(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o755)); err != nil {
			t.Fatal(err)
		}
	}
}

// TestVulnerabilities runs the vulnerability check of `make verify` on a small program. The check must fail if
// the program calls a vulnerable function, pass if it does not, and be skipped if the database is unreachable.
func TestVulnerabilities(t *testing.T) {
	script, errScript := os.ReadFile("verify.sh")
	makefile, err := os.ReadFile("../../Makefile")
	if err := errors.Join(errScript, err); err != nil {
		t.Fatal(err)
	}
	pinned := regexp.MustCompile(`GOVULNCHECK := (v\S+)`).FindSubmatch(makefile)
	if pinned == nil {
		t.Fatal("the Makefile does not pin a govulncheck version")
	}
	dir := t.TempDir()
	writeFiles(t, dir, map[string]string{
		"packaging/dev/verify.sh": string(script),
		"go.mod":                  "module example.com/small\n\ngo 1.26\n",
		"cmd/small/main.go":       "package main\n\nimport \"strings\"\n\nfunc main() { println(strings.Repeat(\"a\", 2)) }\n",
	})
	down := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) }))
	defer down.Close()
	for _, c := range []struct {
		db   string
		code int
		says string
	}{
		{writeVulnDB(t, "Repeat"), 1, "GO-2026-9999"},
		{writeVulnDB(t, "ToTitle"), 0, "No vulnerabilities found"},
		{down.URL, 77, "needs the vulnerability database at " + down.URL},
	} {
		cmd := exec.CommandContext(t.Context(), filepath.Join(dir, "packaging/dev/verify.sh"), "vulnerabilities")
		cmd.Env = append(os.Environ(), "VULNDB="+c.db, "GOVULNCHECK="+string(pinned[1]))
		out, err := cmd.CombinedOutput()
		if strings.Contains(string(out), "which cannot be fetched") {
			t.Skipf("%s", out)
		}
		if cmd.ProcessState.ExitCode() != c.code || !strings.Contains(string(out), c.says) {
			t.Errorf("%s: %v, want exit status %d and %q: %s", c.db, err, c.code, c.says, out)
		}
	}
}
