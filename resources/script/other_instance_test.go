//go:build integration

package script

import (
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources/internal/proctest"
)

// statusByNameScript is a script whose status action matches any process that runs the service's program.
const statusByNameScript = `case $1 in
start) setsid $D/appd 1000 >/dev/null 2>&1 & echo $! >$D/pid; exit 0 ;;
stop) [ -f $D/pid ] && kill $(cat $D/pid) 2>/dev/null; rm -f $D/pid; exit 0 ;;
status) ls -l /proc/[0-9]*/exe 2>/dev/null | grep -q " $D/appd\$" && exit 0; exit 3 ;;
esac
`

// TestOtherInstanceWithSameName checks that another instance that ran alongside the service is not mistaken for
// it after it has died, whereas an instance that was started afterward may be the restarted service.
func TestOtherInstanceWithSameName(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "setsid", "grep")
	s := newFixture(t)
	s.installAppd()
	sc := s.installScript(state.StyleLSB, statusByNameScript)
	other := func() *exec.Cmd {
		cmd := exec.Command(filepath.Join(s.dir, "appd"), "1001")
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
		return cmd
	}
	dies := func() {
		s.killProcess("pid")
		for s.isProcessAlive("pid") {
			time.Sleep(time.Millisecond)
		}
	}
	checkError(t, "start", sc.Start(wait.Context(t, time.Minute), 1, false), "")
	cmd := other()
	time.Sleep(100 * time.Millisecond) // The start time of a process has a resolution of 10 ms.
	checkError(t, "monitor", sc.Monitor(wait.Context(t, time.Minute)), "")
	dies()
	checkError(t, "monitor of what has died", sc.Monitor(wait.Context(t, time.Minute)), "already running alongside the service")
	checkError(t, "stop", sc.Stop(wait.Context(t, time.Minute)), "")
	checkError(t, "new start", sc.Start(wait.Context(t, time.Minute), 2, false), "")
	if !s.isProcessAlive("pid") {
		t.Fatal("the service was not started: the other instance was mistaken for it")
	}
	checkError(t, "monitor of the new one", sc.Monitor(wait.Context(t, time.Minute)), "")
	dies()
	again := other()
	checkError(t, "monitor of what may have been started by hand", sc.Monitor(wait.Context(t, time.Minute)), "")
	_ = again.Process.Kill()
	_ = again.Wait()
	checkError(t, "monitor once that has ended", sc.Monitor(wait.Context(t, time.Minute)), "already running alongside the service")
	checkError(t, "stop", sc.Stop(wait.Context(t, time.Minute)), "")
	if !proctest.IsAlive(cmd.Process.Pid) {
		t.Error("the other instance was terminated")
	}
}
