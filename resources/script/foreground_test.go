//go:build integration

package script

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources/internal/proctest"
)

// foregroundScript is a script whose start action execs the server and never returns.
const foregroundScript = `case $1 in
start) echo $$ >$D/pid; exec $D/appd 1000 ;;
stop) [ -f $D/pid ] && kill $(cat $D/pid) 2>/dev/null; rm -f $D/pid; exit 0 ;;
status) [ -f $D/pid ] && kill -0 $(cat $D/pid) 2>/dev/null && exit 0; exit 3 ;;
esac
`

// TestStartInForeground checks that a start action that does not return counts as successful if the service is
// running. A later stop does not wait for that action, even after a restart of the daemon.
func TestStartInForeground(t *testing.T) {
	t.Parallel()
	g := proctest.NewGroup(t)
	defer g.Wait()
	for name, restarted := range map[string]bool{"the same life": false, "another life of the daemon": true} {
		g.Run(name, func(t *testing.T) {
			s := newFixture(t)
			s.installAppd()
			sc := s.installScript(state.StyleLSB, foregroundScript)
			checkError(t, "start", s.grace.RunWithGraceUntil(t, 12*time.Second, func() bool { return s.isProcessAlive("pid") },
				func(ctx context.Context) error { return sc.Start(ctx, 1, false) }), "")
			if !s.isProcessAlive("pid") {
				t.Fatal("the foreground server was terminated")
			}
			if restarted {
				s.restartDaemon()
				sc.opt.Supervisor = s.supervisor
				checkError(t, "adoption", sc.Start(wait.Context(t, time.Minute), 1, true), "")
			}
			checkError(t, "monitor", sc.Monitor(wait.Context(t, time.Minute)), "")
			if files, err := filepath.Glob(filepath.Join(s.opt.Dir, "*.json")); err != nil || len(files) > 0 {
				t.Errorf("the foreground server is recorded as an operation in progress: %v, %v", files, err)
			}
			b, _ := os.ReadFile(filepath.Join(s.dir, "pid"))
			checkError(t, "stop", sc.Stop(wait.Context(t, time.Minute)), "")
			if err := os.WriteFile(filepath.Join(s.dir, "pid"), b, 0o644); err != nil || s.isProcessAlive("pid") {
				t.Errorf("the server is still running, or writing the pid file failed: %v", err)
			}
		})
	}
}

// TestStartHangs checks that a start action is killed at its timeout if it hangs while the service is not
// running.
func TestStartHangs(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	s.installAppd()
	sc := s.installScript(state.StyleLSB, "case $1 in\nstart) echo $$ >$D/pid; exec $D/appd 1000 ;;\nstatus) exit 3 ;;\nesac\n")
	checkError(t, "start", sc.Start(wait.Context(t, 4*time.Second), 1, false), "start timed out")
	wait.Until(t, time.Minute, "the start is ended", func() bool { return !s.isProcessAlive("pid") })
}
