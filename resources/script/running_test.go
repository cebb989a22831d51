package script

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
)

// TestIsRunning checks that isRunning finds a service that picket did not start, and runs no action other than
// status.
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
				t.Errorf("%s: isRunning() = %v, want %v (error: %v)", style, got, want, err)
			}
		}
		if s.readFile("asked") != "status status status" || // The status runs twice when it reports a running service.
			exists(filepath.Join(s.dir, "touched")) {
			t.Errorf("%s: the script was called with %q, want 3 status calls and no side effects", style, s.readFile("asked"))
		}
	}
}

// TestIsRunningInconclusive checks that isRunning returns an error for a harmful script, and for a status that
// is empty or unknown.
func TestIsRunningInconclusive(t *testing.T) {
	t.Parallel()
	for name, x := range map[string]struct{ style, text string }{
		"always does harm": {state.StyleLSB, "kill -9 $$\n"},
		"says nothing":     {state.StyleHeartbeat, "case \"$1\" in\nstart) touch $D/touched ;;\nesac\n"},
		"unsure":           {state.StyleLSB, "case \"$1\" in\nstatus) exit 4 ;;\nesac\n"},
	} {
		s := newFixture(t)
		if got, err := s.installScript(x.style, x.text).isRunning(t.Context()); got || err == nil {
			t.Errorf("%s: isRunning() = %v, %v; want false and an error", name, got, err)
		}
	}
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// TestIsRunningInShadowMode checks that PICKET_SHADOW is set only in shadow mode. A script that records its own
// starts reports what is actually running only in that mode; otherwise, a service that it did not start is not
// a second instance of the resource.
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
			t.Errorf("shadow %v: isRunning() = %v, %v; want true only in shadow mode, and no error", shadow, got, err)
		}
	}
}
