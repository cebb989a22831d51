package process

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// maxScriptSize is the size, in bytes, of the largest file that ReadScript accepts.
const maxScriptSize = 1 << 20

// ReadScript returns the contents of a script for analysis. If the file is too large to be a script, it returns
// an error without reading all of it: the file may be a program with appended data that does not fit in memory.
func ReadScript(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, maxScriptSize+1))
	if err == nil && len(b) > maxScriptSize {
		err = fmt.Errorf("%s is longer than %d bytes", path, maxScriptSize)
	}
	return b, err
}

// scriptHidesTrace reports whether a shell script does something that its trace does not show. For example, { ...; }
// 2>/dev/null discards the trace along with the errors. It returns true if the script cannot be read.
func scriptHidesTrace(path string) bool {
	b, err := ReadScript(path)
	if err != nil {
		return true
	}
	f, err := syntax.NewParser(syntax.Variant(syntax.LangBash)).Parse(bytes.NewReader(b), "")
	if err != nil {
		return false // The shell would stop at this syntax error too.
	}
	found := false
	syntax.Walk(f, func(n syntax.Node) bool {
		s, ok := n.(*syntax.Stmt)
		if !ok {
			return true
		}
		found = found || s.Cmd == nil && len(s.Redirs) > 0 // $(<FILE)
		if _, simple := s.Cmd.(*syntax.CallExpr); !simple {
			for _, r := range s.Redirs {
				found = found || r.N != nil && r.N.Value == "2" || r.Op == syntax.RdrAll || r.Op == syntax.AppAll
			}
		}
		return !found
	})
	return found
}

// IsShellScript reports whether the file at path is a shell script.
func IsShellScript(path string) bool { return len(scriptShell(path)) > 0 }

// scriptShell returns the shell and options in a script's #! line, or nil if the interpreter is not a shell.
// For a text file without a #! line it returns defaultShell, because the shell that tries to execute such a
// file interprets it itself.
func scriptShell(path string) []string {
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close()
	head := make([]byte, 256)
	n, _ := f.Read(head)
	line, _, _ := strings.Cut(string(head[:n]), "\n")
	rest, ok := strings.CutPrefix(line, "#!")
	if !ok && n > 0 && !strings.Contains(string(head[:n]), "\x00") {
		return []string{defaultShell}
	}
	words := strings.Fields(rest)
	if !ok || len(words) == 0 || !filepath.IsAbs(words[0]) {
		return nil
	}
	name := words[0]
	if filepath.Base(name) == "env" && len(words) > 1 {
		name = words[1]
	}
	if !slices.Contains([]string{"sh", "dash", "bash", "ash", "ksh", "mksh"}, filepath.Base(name)) {
		return nil
	}
	return words
}
