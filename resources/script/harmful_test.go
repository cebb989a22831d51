package script

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
)

// TestHarmfulScriptIsNeverRun checks that a script that runs a harmful command for every action is never run,
// and that stopping it succeeds.
func TestHarmfulScriptIsNeverRun(t *testing.T) {
	t.Parallel()
	for _, style := range []string{state.StyleHeartbeat, state.StyleLSB} {
		s := newFixture(t)
		sc := s.installScript(style, ": >$D/done; killall -9 nfsd-of-a-test; exit 0")
		const want = "runs the same command for every action"
		checkError(t, "start", sc.Start(wait.Context(s.t, time.Minute), 1, false), want)
		checkError(t, "monitor", sc.Monitor(wait.Context(s.t, time.Minute)), want)
		checkError(t, "stop", sc.Stop(wait.Context(s.t, time.Minute)), "")
		o := sc.Examine(wait.Context(s.t, time.Minute))
		if o == nil || !o.Sure || !strings.Contains(o.Text, "killall -9 nfsd-of-a-test") {
			t.Errorf("%+v", o)
		}
		if _, err := os.Stat(filepath.Join(s.dir, "done")); err == nil {
			t.Error("the harmful script was run")
		}
	}
}
