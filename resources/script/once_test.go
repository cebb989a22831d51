//go:build integration

package script

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources/internal/proctest"
)

// misses is a script whose status misses its service as often as a file says.
var misses = strings.Replace(daemon, "status) ",
	"status) n=$(cat $D/misses 2>/dev/null || echo 0); [ $n -gt 0 ] && { echo $((n - 1)) >$D/misses; exit 3; }; ", 1)

// TestMissedOnce: one word against a service whose processes all live is no failure, and one that stays is. Where the
// processes are gone nothing is asked again.
func TestMissedOnce(t *testing.T) {
	t.Parallel()
	proctest.Need(t, "setsid")
	s := newStage(t)
	s.sleeps()
	sc := s.script(state.StyleLSB, misses)
	miss := func(n string) {
		if err := os.WriteFile(filepath.Join(s.dir, "misses"), []byte(n), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	wants(t, "start", sc.Start(wait.Context(t, time.Minute), 1, false), "")
	pid := s.read("pid")
	miss("1")
	wants(t, "monitor that misses it once", sc.Monitor(wait.Context(t, time.Minute)), "")
	miss("1")
	wants(t, "adoption", sc.Start(wait.Context(t, time.Minute), 2, true), "")
	if s.read("pid") != pid {
		t.Error("a service that runs was started again")
	}
	miss("2")
	wants(t, "monitor that goes on missing it", sc.Monitor(wait.Context(t, time.Minute)), "(not running)")
	s.kill("pid")
	for s.runs("pid") {
		time.Sleep(time.Millisecond)
	}
	miss("1")
	wants(t, "monitor of what has died", sc.Monitor(wait.Context(t, time.Minute)), "(not running)")
	if s.read("misses") != "0" {
		t.Error("the status was not asked")
	}
	wants(t, "stop", sc.Stop(wait.Context(t, time.Minute)), "")
}
