//go:build integration

package apicheck

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
)

// An api is the part of a module that the compatibility promise covers.
type api struct {
	module   string
	packages map[string]*types.Package // by directory, relative to the root of the module
}

// isExempt reports whether the package with the given name and directory is outside the compatibility promise.
func isExempt(name, dir string) bool {
	below := func(root string) bool { return dir == root || strings.HasPrefix(dir, root+"/") }
	return name == "main" ||
		slices.Contains(strings.Split(dir, "/"), "internal") ||
		strings.HasSuffix(name, "test") || // test support, named after net/http/httptest
		slices.ContainsFunc([]string{"integration", "consensus/sim", "consensus/model"}, below)
}

// A listedPackage holds the fields of the output of "go list" that loadAPI needs.
type listedPackage struct {
	ImportPath, Name, Dir, Export string
	GoFiles                       []string
	Module                        struct{ Path string }
}

// goList runs "go list" in the module at root.
func goList(ctx context.Context, root string, args ...string) ([]listedPackage, error) {
	cmd := exec.CommandContext(ctx, "go", append([]string{"list", "-json=ImportPath,Name,Dir,Export,GoFiles,Module"}, args...)...)
	cmd.Dir = root
	// With -trimpath the build cache does not depend on the directory, so a release is compiled only once, wherever it
	// is unpacked. These are also the settings of the Makefile and of history.Build.
	cmd.Env = append(cmd.Environ(), "CGO_ENABLED=0", "GOFLAGS=-buildvcs=false -trimpath", "GOWORK=off")
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list in %s: %w\n%s", root, err, &stderr)
	}
	var packages []listedPackage
	for d := json.NewDecoder(bytes.NewReader(out)); d.More(); {
		var p listedPackage
		if err := d.Decode(&p); err != nil {
			return nil, fmt.Errorf("go list in %s: %w", root, err)
		}
		packages = append(packages, p)
	}
	return packages, nil
}

// loadAPI compiles the covered packages of the module at root and reads their export data.
func loadAPI(ctx context.Context, root string) (api, error) {
	all, err := goList(ctx, root, "-e", "-find", "./...")
	if err != nil {
		return api{}, err
	}
	a := api{packages: map[string]*types.Package{}}
	args := []string{"-export"}
	for _, p := range all {
		a.module = p.Module.Path
		if len(p.GoFiles) > 0 && !isExempt(p.Name, a.dir(p.ImportPath)) {
			args = append(args, p.ImportPath)
		}
		// The test cache does not see what a child process reads. Reading the directory here makes "go test" discard
		// a cached result when a file in it changes.
		if _, err := os.ReadDir(p.Dir); err != nil {
			return api{}, err
		}
	}
	if len(args) == 1 {
		return api{}, fmt.Errorf("%s has no package to compare", root)
	}
	compiled, err := goList(ctx, root, args...)
	if err != nil {
		return api{}, err
	}
	exports := map[string]string{}
	for _, p := range compiled {
		exports[p.ImportPath] = p.Export
	}
	imp := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(exports[path])
	})
	for _, p := range compiled {
		if a.packages[a.dir(p.ImportPath)], err = imp.Import(p.ImportPath); err != nil {
			return api{}, err
		}
	}
	return a, nil
}

// dir returns the directory of one of the module's packages, relative to the root of the module.
func (a api) dir(importPath string) string {
	if importPath == a.module {
		return "."
	}
	return strings.TrimPrefix(importPath, a.module+"/")
}

// incompatibilities describes each change from released to current that can break a program.
func incompatibilities(released, current api) []string {
	var found []string
	for _, dir := range slices.Sorted(maps.Keys(released.packages)) {
		before := released.packages[dir]
		if after := current.packages[dir]; after == nil {
			found = append(found, fmt.Sprintf("package %s: removed", dir))
		} else if after.Name() != before.Name() {
			found = append(found, fmt.Sprintf("package %s: name changed from %s to %s", dir, before.Name(), after.Name()))
		}
	}
	for _, c := range apidiff.Changes(merge(released), merge(current)).Changes {
		if !c.Compatible {
			found = append(found, strings.NewReplacer(exportedMark, "", unexportedMark, "").Replace(c.Message))
		}
	}
	return found
}
