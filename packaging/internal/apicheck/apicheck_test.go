//go:build integration

package apicheck

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/history"
)

// TestReleasedAPI checks that no change in the working tree can break a program that uses the Go client of the last
// release, or the reason codes that the client returns.
func TestReleasedAPI(t *testing.T) {
	t.Parallel()
	commit, dir := history.Last(), t.TempDir()
	if err := history.Extract(t.Context(), commit, dir); errors.Is(err, history.ErrCommitNotFound) {
		t.Skip(err)
	} else if err != nil {
		t.Fatal(err)
	}
	released, current := mustLoad(t, dir), mustLoad(t, "../../..")
	for _, change := range incompatibilities(released, current) {
		if strings.Contains(change, "cmd/picket/control") || strings.Contains(change, "consensus/reason") {
			t.Errorf("a client that was written against release %s could break: %s", commit, change)
		}
	}
}

func mustLoad(t *testing.T, root string) api {
	t.Helper()
	a, err := loadAPI(t.Context(), root)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// fixture is the released version of a small module. It maps each directory to the text after "package".
var fixture = map[string]string{
	"shape": `shape
		type Box struct{ Width int }
		func (b Box) Area() int { return 0 }
		func New(width int) Box { return Box{} }
		const Format, Greeting = 8, "hello"`,
	"draw": `draw; import "example.com/m/shape"
		type Canvas interface{ Draw(shape.Box) }
		func All() []shape.Box { return nil }`,
	"list": `list; import "iter"
		type List[T comparable] struct{ Next *List[T] }
		func (l *List[T]) All() iter.Seq[T] { return nil }
		func Sum[T ~int | ~uint](l List[T]) T { return 0 }
		func Names() iter.Seq[string] { return nil }`,
	"consensus/reason":        `reason; type Code string; const Lost Code = "LOST"`,
	"cmd/tool":                `main; func Run() {}; func main() {}`,
	"shape/internal/grid":     `grid; func Snap() {}`,
	"shape/shapetest":         `shapetest; func Check() {}`,
	"integration/lab":         `lab; func Start() {}`,
	"consensus/sim":           `sim; func Run() {}`,
	"consensus/model":         `model; func Walk() {}`,
	"consensus/simplify/rule": `rule; func Apply() {}`,
}

// loadFixture writes a module with the given packages and loads it. A package with empty text is left out.
func loadFixture(t *testing.T, packages map[string]string) api {
	t.Helper()
	root := t.TempDir()
	write := func(name, text string) {
		name = filepath.Join(root, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	write("go.mod", "module example.com/m\n\ngo 1.26\n")
	for dir, text := range packages {
		if text != "" {
			write(dir+"/source.go", "package "+text+"\n")
		}
	}
	return mustLoad(t, root)
}

// TestIncompatibilities checks which changes to the fixture are reported.
func TestIncompatibilities(t *testing.T) {
	t.Parallel()
	type packages = map[string]string
	edit := func(dir string, oldnew ...string) string {
		text := strings.NewReplacer(oldnew...).Replace(fixture[dir])
		if text == fixture[dir] {
			t.Fatalf("replacing %q does not change package %s", oldnew, dir)
		}
		return text
	}
	const forwardsToGeometry = `shape; import "example.com/m/internal/geometry"
		type Box = geometry.Rect
		func New(width int) Box { return Box{} }
		const Format, Greeting = 8, "hello"`
	released := loadFixture(t, fixture)
	for _, c := range []struct {
		name    string
		changed packages
		want    []string
	}{
		{name: "no change"},
		{name: "additions", changed: packages{
			"shape": edit("shape", "Width int", "Width, Height int") + "\nfunc Unit() {}",
			"color": "color; type RGB int",
		}},
		{name: "removed function", changed: packages{"draw": edit("draw", "func All", "func all")},
			want: []string{"draw.All: removed"}},
		{name: "removed field", changed: packages{"shape": edit("shape", "Width", "Size")},
			want: []string{"shape.Box.Width: removed"}},
		{name: "removed package", changed: packages{"consensus/simplify/rule": ""},
			want: []string{"package consensus/simplify/rule: removed", "consensus/simplify/rule.Apply: removed"}},
		{name: "renamed package", changed: packages{"draw": edit("draw", "draw;", "paint;")},
			want: []string{"package draw: name changed from draw to paint"}},
		{name: "changed signature", changed: packages{"shape": edit("shape", "width int", "width uint")},
			want: []string{"shape.New: changed from func(int) shape.Box to func(uint) shape.Box"}},
		{name: "changed type argument", changed: packages{"list": edit("list", "Seq[string]", "Seq[int]")},
			want: []string{"list.Names: changed from func() iter.Seq[string] to func() iter.Seq[int]"}},
		{name: "method added to an interface", changed: packages{"draw": edit("draw", "Box) }", "Box); Clear() }")},
			want: []string{"draw.Canvas.Clear: added"}},
		{name: "rename with an alias", changed: packages{
			"shape": edit("shape", "Box", "Rect", "New", "NewRect") + "\ntype Box = Rect\nfunc New(w int) Box { return NewRect(w) }",
			"draw":  edit("draw", "Box", "Rect"),
		}},
		{name: "rename of a generic type with an alias", changed: packages{
			"list": edit("list", "List", "Chain") + "\ntype List[T comparable] = Chain[T]",
		}},
		{name: "rename without an alias", changed: packages{"draw": edit("draw", "Canvas", "Surface")},
			want: []string{"draw.Canvas: removed"}},
		{name: "move behind an alias", changed: packages{
			"internal/geometry": "geometry; type Rect struct{ Width int }; func (r Rect) Area() int { return 0 }",
			"shape":             forwardsToGeometry,
		}},
		{name: "move that loses a method", changed: packages{
			"internal/geometry": "geometry; type Rect struct{ Width int }",
			"shape":             forwardsToGeometry,
		}, want: []string{"shape.Box.Area: removed"}},
		{name: "changed constants", changed: packages{"shape": edit("shape", "8", "9", "hello", "good day")}},
		{name: "changed type of a constant", changed: packages{"shape": edit("shape", "8", `"8"`)},
			want: []string{"shape.Format: changed from untyped int to untyped string"}},
		{name: "changed reason code", changed: packages{"consensus/reason": edit("consensus/reason", "LOST", "GONE")},
			want: []string{`consensus/reason.Lost: value changed from "LOST" to "GONE"`}},
		{name: "renamed reason code with an alias", changed: packages{
			"consensus/reason": edit("consensus/reason", "Lost", "Gone") + "; const Lost = Gone",
		}},
		{name: "exempt packages", changed: packages{
			"cmd/tool": "", "shape/internal/grid": "", "shape/shapetest": "",
			"integration/lab": "", "consensus/sim": "", "consensus/model": "",
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			current := maps.Clone(fixture)
			maps.Copy(current, c.changed)
			if got := incompatibilities(released, loadFixture(t, current)); !slices.Equal(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
