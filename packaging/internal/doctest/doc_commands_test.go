package doctest

import (
	"fmt"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// goTestCommand matches the arguments of a go test command in an indented block or in inline code.
	goTestCommand = regexp.MustCompile("(?m)^ {4}(?:\\w+=\\S+ )*go test (.*)|`(?:\\w+=\\S+\\s)*go\\stest\\s([^`]*)`")
	packageArg    = regexp.MustCompile(`(?:^|\s)\./([\w/-]+)(?:\s|$)`)
)

// TestDocumentedTestCommands checks that each go test command in the documentation selects the tests that it names. A
// command that lacks a build tag would otherwise report success without running anything.
func TestDocumentedTestCommands(t *testing.T) {
	checked := 0
	err := fs.WalkDir(os.DirFS("../../.."), ".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (path == ".git" || path == "out"):
			return fs.SkipDir
		case filepath.Ext(path) != ".md":
			return nil
		}
		text, err := os.ReadFile(filepath.Join("../../..", path))
		for _, m := range goTestCommand.FindAllStringSubmatch(string(text), -1) {
			args := m[1] + m[2]
			if dir := packageArg.FindStringSubmatch(args); dir != nil {
				checked++
				if err := checkSelection(filepath.Join("../../..", dir[1]), args); err != nil {
					t.Errorf("%s: go test %s: %v", path, args, err)
				}
			}
		}
		return err
	})
	if err != nil || checked == 0 {
		t.Errorf("checked %d commands: %v", checked, err)
	}
}

// checkSelection returns an error if an alternative of the -run or -bench pattern in args matches nothing in dir.
func checkSelection(dir, args string) error {
	functions, err := functionsInTests(dir, strings.Split(flagValue(args, "tags"), ","))
	if err != nil {
		return err
	}
	prefix, pattern := "Test", flagValue(args, "run")
	if bench := flagValue(args, "bench"); bench != "" {
		prefix, pattern = "Benchmark", bench
	}
	if pattern == "" {
		prefix = ""
	}
	for alternative := range strings.SplitSeq(pattern, "|") {
		topLevel, _, _ := strings.Cut(alternative, "/")
		re, err := regexp.Compile(topLevel)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(functions, func(f string) bool { return strings.HasPrefix(f, prefix) && re.MatchString(f) }) {
			return fmt.Errorf("no %s function matches %q; is a build tag missing?", prefix, topLevel)
		}
	}
	return nil
}

// flagValue returns the value of a flag in args. If the flag is repeated, the last value counts, as it does for go test.
func flagValue(args, name string) (value string) {
	for _, m := range regexp.MustCompile(`-`+name+`\s+(?:'([^']*)'|(\S+))`).FindAllStringSubmatch(args, -1) {
		value = m[1] + m[2]
	}
	return value
}

// functionsInTests returns the names of the functions in the test files that the build tags select in dir.
func functionsInTests(dir string, tags []string) ([]string, error) {
	ctx := build.Default
	ctx.BuildTags = tags
	pkg, err := ctx.ImportDir(dir, 0)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, name := range slices.Concat(pkg.TestGoFiles, pkg.XTestGoFiles) {
		file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		for _, decl := range file.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok && f.Name.Name != "TestMain" {
				names = append(names, f.Name.Name)
			}
		}
	}
	return names, nil
}
