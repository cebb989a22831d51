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

// flakyStatusScript is a script whose status action falsely reports "not running" as many times as the file
// $D/misses says.
var flakyStatusScript = strings.Replace(daemonScript, "status) ",
	"status) n=$(cat $D/misses 2>/dev/null || echo 0); [ $n -gt 0 ] && { echo $((n - 1)) >$D/misses; exit 3; }; ", 1)

// TestMonitorRetriesAfterOneMiss checks that a single negative status is not a failure while all processes of
// the service are alive, but a repeated one is. If the processes are gone, the status is not checked again.
func TestMonitorRetriesAfterOneMiss(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "setsid")
	s := newFixture(t)
	s.installAppd()
	sc := s.installScript(state.StyleLSB, flakyStatusScript)
	miss := func(n string) {
		if err := os.WriteFile(filepath.Join(s.dir, "misses"), []byte(n), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	checkError(t, "start", sc.Start(wait.Context(t, time.Minute), 1, false), "")
	pid := s.readFile("pid")
	miss("1")
	checkError(t, "monitor that misses it once", sc.Monitor(wait.Context(t, time.Minute)), "")
	miss("1")
	checkError(t, "adoption", sc.Start(wait.Context(t, time.Minute), 2, true), "")
	if s.readFile("pid") != pid {
		t.Error("a running service was started again")
	}
	miss("2")
	checkError(t, "monitor that goes on missing it", sc.Monitor(wait.Context(t, time.Minute)), "(not running)")
	s.killProcess("pid")
	for s.isProcessAlive("pid") {
		time.Sleep(time.Millisecond)
	}
	miss("1")
	checkError(t, "monitor of what has died", sc.Monitor(wait.Context(t, time.Minute)), "(not running)")
	if s.readFile("misses") != "0" {
		t.Error("Monitor did not run the status action")
	}
	checkError(t, "stop", sc.Stop(wait.Context(t, time.Minute)), "")
}
