//go:build slow

package main

import (
	"archive/zip"
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/picket-ha/picket/packaging"
)

const modulePath = "github.com/picket-ha/picket"

// TestGoInstall installs picket with the go command, by module path and from a checkout, and checks the version that
// it reports. The first also fails if go.mod gets a directive that go install rejects, such as replace.
func TestGoInstall(t *testing.T) {
	tmp := t.TempDir()
	run := func(dir string, env []string, args ...string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
		var stderr bytes.Buffer
		cmd.Dir, cmd.Stderr = dir, &stderr
		cmd.Env = append(append(os.Environ(), "GOFLAGS=-trimpath -modcacherw", "CGO_ENABLED=0", "GOBIN="+tmp), env...)
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%s: %v\n%s", args, err, &stderr)
		}
		return strings.TrimSpace(string(out))
	}
	write := func(path string, data []byte) {
		t.Helper()
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, data, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	wantVersion := func(want string) {
		t.Helper()
		if got := strings.Fields(run(tmp, nil, filepath.Join(tmp, "picket"), "version"))[1]; got != want {
			t.Errorf("picket reports version %s, want %s", got, want)
		}
	}

	const pseudo = "v0.0.0-20260304030000-0123456789ab"
	checkout, published := filepath.Join(tmp, "checkout"), filepath.Join(tmp, "proxy", modulePath, "@v", pseudo)
	var archive bytes.Buffer
	w := zip.NewWriter(&archive)
	for name := range strings.SplitSeq(run("../..", nil, "git", "-c", "safe.directory=*", "ls-files", "-co", "--exclude-standard"), "\n") {
		data, err := os.ReadFile("../../" + name)
		if os.IsNotExist(err) {
			continue // The deletion has not been committed yet.
		} else if err != nil {
			t.Fatal(err)
		}
		write(filepath.Join(checkout, name), data)
		if name == "go.mod" {
			write(published+".mod", data)
		}
		f, err := w.Create(modulePath + "@" + pseudo + "/" + name)
		if err == nil {
			_, err = f.Write(data)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	write(published+".zip", archive.Bytes())
	write(published+".info", []byte(`{"Version": "`+pseudo+`"}`))
	write(filepath.Join(filepath.Dir(published), "list"), []byte(pseudo+"\n"))

	source := strings.TrimSpace(packaging.Version)
	// The dependencies come from the module cache. A new cache keeps the invented version out of it.
	proxies := "file://" + tmp + "/proxy,file://" + run(tmp, nil, "go", "env", "GOMODCACHE") + "/cache/download"
	run(tmp, []string{"GOPROXY=" + proxies, "GOMODCACHE=" + tmp + "/modules", "GOSUMDB=off", "GONOPROXY=none"},
		"go", "install", modulePath+"/cmd/picket@"+pseudo)
	wantVersion(source + "+g012345678")

	isolated := []string{"GIT_CONFIG_GLOBAL=/dev/null", "GIT_CONFIG_SYSTEM=/dev/null"}
	run(checkout, isolated, "git", "init", "-q")
	run(checkout, isolated, "git", "add", ".")
	run(checkout, isolated, "git", "-c", "user.name=test", "-c", "user.email=test@example.org", "commit", "-qm", "test")
	commit := run(checkout, isolated, "git", "rev-parse", "HEAD")[:commitLength]
	run(checkout, nil, "go", "install", "./cmd/picket")
	wantVersion(source + "+g" + commit)

	write(filepath.Join(checkout, "README.md"), nil)
	run(checkout, nil, "go", "build", "-o", tmp, "./cmd/picket")
	wantVersion(source + "+g" + commit + ".dirty")

	run(checkout, nil, "go", "install", "-ldflags", "-X "+modulePath+"/internal/daemon/node.Version=9.8.7", "./cmd/picket")
	wantVersion("9.8.7")
}
