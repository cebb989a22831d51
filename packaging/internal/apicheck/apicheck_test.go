//go:build integration

package apicheck

import (
	"errors"
	"fmt"
	"go/types"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"

	"github.com/picket-ha/picket/integration/history"
)

// TestReleasedAPI checks that the client of the working tree has every declaration that it had in the last release.
func TestReleasedAPI(t *testing.T) {
	t.Parallel()
	commit, dir := history.Last(), t.TempDir()
	if err := history.Extract(t.Context(), commit, dir); errors.Is(err, history.ErrCommitNotFound) {
		t.Skip(err)
	} else if err != nil {
		t.Fatal(err)
	}
	released, current := clientAPI(t, dir), clientAPI(t, "../../..")
	if len(released) < 500 {
		t.Fatalf("only %d declarations were found, so the scan is probably broken", len(released))
	}
	for declaration := range released {
		if !current[declaration] {
			t.Errorf("a client that was written against release %s could break without: %s", commit, declaration)
		}
	}
}

// notClientFiles held the server, and aliases that were already deprecated, in the last release.
var notClientFiles = []string{"deprecated.go", "server.go", "profile.go", "events.go"}

// clientAPI returns the constants of package control, and the declarations that a program reaches from NewClient and
// ExitCode, as text.
func clientAPI(t *testing.T, root string) map[string]bool {
	// The test cache does not see what the go command reads.
	_, _ = os.ReadDir(root + "/cmd/picket/control")
	_, _ = os.ReadDir(root + "/consensus/reason")
	// With -trimpath, a release is compiled only once, wherever it is unpacked.
	env := append(os.Environ(), "CGO_ENABLED=0", "GOFLAGS=-buildvcs=false -trimpath", "GOWORK=off")
	loaded, err := packages.Load(&packages.Config{Mode: packages.NeedTypes, Dir: root, Env: env}, "./cmd/picket/control")
	if err != nil || packages.PrintErrors(loaded) > 0 {
		t.Fatalf("cannot load the client in %s: %v", root, err)
	}
	fileOf := func(o types.Object) string { return path.Base(loaded[0].Fset.Position(o.Pos()).Filename) }
	api := map[string]bool{}
	var visit func(types.Type) string
	add := func(owner string, o types.Object) {
		if o.Exported() && fileOf(o) != "deprecated.go" {
			api[owner+o.Name()+" "+visit(o.Type())] = true
		}
	}
	tuple := func(vars *types.Tuple) (texts []string) {
		for v := range vars.Variables() {
			texts = append(texts, visit(v.Type()))
		}
		return texts
	}
	visit = func(typ types.Type) string {
		switch x := types.Unalias(typ).(type) {
		case *types.Signature:
			return fmt.Sprint("func", tuple(x.Params()), tuple(x.Results()), x.Variadic())
		case interface{ Elem() types.Type }:
			return fmt.Sprintf("%T of %s", x, visit(x.Elem()))
		case *types.Named:
			name := x.String()
			if isOurs := strings.Contains(name, "/control.") || strings.Contains(name, "/reason."); !isOurs || api[name] {
				return name
			}
			api[name] = true
			for m := range x.Methods() {
				add(name+".", m)
			}
			if s, ok := x.Underlying().(*types.Struct); ok {
				for f := range s.Fields() {
					add(name+".", f)
				}
			}
		}
		return types.Unalias(typ).String()
	}
	scope := loaded[0].Types.Scope()
	for _, name := range scope.Names() {
		o := scope.Lookup(name)
		if _, isConstant := o.(*types.Const); isConstant && !slices.Contains(notClientFiles, fileOf(o)) || name == "NewClient" || name == "ExitCode" {
			add("", o)
		}
	}
	return api
}
