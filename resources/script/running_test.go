package script

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
)

// TestIsRunning: what somebody else has started is found by the status alone, and no other action is ever asked for.
func TestIsRunning(t *testing.T) {
	t.Parallel()
	const text = `echo "$1" >>$D/asked
case "$1" in
status) [ -e $D/up ] && { echo "foo is running"; exit 0; }; echo "foo is stopped"; exit 3 ;;
esac
touch $D/touched
`
	for _, style := range []string{state.StyleLSB, state.StyleHeartbeat} {
		s := newFixture(t)
		sc := s.installScript(style, text)
		for _, want := range []bool{false, true} {
			if want {
				if err := os.WriteFile(filepath.Join(s.dir, "up"), nil, 0o644); err != nil {
					t.Fatal(err)
				}
			}
			if got, err := sc.isRunning(t.Context()); got != want || err != nil {
				t.Errorf("%s: here is %v, want %v: %v", style, got, want, err)
			}
		}
		if s.readFile("asked") != "status status status" || // twice where it says that it runs
			exists(filepath.Join(s.dir, "touched")) {
			t.Errorf("%s: it was asked for %q", style, s.readFile("asked"))
		}
	}
}

// TestIsRunningInconclusive: a script that does the same whatever it is asked is never run, and one that says nothing is no
// answer.
func TestIsRunningInconclusive(t *testing.T) {
	t.Parallel()
	for name, x := range map[string]struct{ style, text string }{
		"always does harm": {state.StyleLSB, "kill -9 $$\n"},
		"says nothing":     {state.StyleHeartbeat, "case \"$1\" in\nstart) touch $D/touched ;;\nesac\n"},
		"unsure":           {state.StyleLSB, "case \"$1\" in\nstatus) exit 4 ;;\nesac\n"},
	} {
		s := newFixture(t)
		if got, err := s.installScript(x.style, x.text).isRunning(t.Context()); got || err == nil {
			t.Errorf("%s: here is %v, %v", name, got, err)
		}
	}
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// TestIsRunningInShadowMode: only beside another cluster manager a script that remembers its starts goes by what runs. Elsewhere
// what it has not started is no second copy.
func TestIsRunningInShadowMode(t *testing.T) {
	t.Parallel()
	for _, shadow := range []bool{false, true} {
		s := newFixture(t)
		sc := s.installScript(state.StyleHeartbeat, `case "$1" in
status) if [ -n "$PICKET_SHADOW" ]; then echo running; else echo stopped; fi ;;
esac
`)
		sc.opt.Shadow = shadow
		if got, err := sc.isRunning(t.Context()); got != shadow || err != nil {
			t.Errorf("shadow %v: here is %v: %v", shadow, got, err)
		}
	}
}
