//go:build integration

package dev_test

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestProgress checks that progress.sh reports the progress of a slow build, and the errors of a failed one.
func TestProgress(t *testing.T) {
	script, err := filepath.Abs("progress.sh")
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	t.Setenv("EVERY", "0")
	build := func(body string) (string, error) {
		// The source contains the directory name, so that the package is never in the build cache.
		out, err := exec.Command("sh", "-ec", `mkdir -p cmd/a; echo 'module a' >go.mod
			printf 'package main\n// %s\nfunc main() {%s}\n' "$PWD" "$1" >cmd/a/a.go; "$0" -o bin/ ./cmd/a; bin/a`, script, body).CombinedOutput()
		return string(out), err
	}
	if out, err := build(""); err != nil || !regexp.MustCompile(`compiling: 1 of at most [1-9]`).MatchString(out) {
		t.Errorf("%v: %s", err, out)
	}
	if out, err := build("missing()"); err == nil || !strings.Contains(out, "undefined: missing") {
		t.Errorf("%v: %s", err, out)
	}
}
