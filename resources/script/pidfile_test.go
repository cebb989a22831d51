//go:build integration

package script

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources/internal/proctest"
)

// TestStalePidFile checks that a process named by a pid file older than the process, such as one left by a
// machine crash, is neither taken for the service nor stopped.
func TestStalePidFile(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "setsid")
	for name, c := range map[string]struct {
		age  time.Duration
		ends bool
	}{
		"written before the process began": {10000 * 24 * time.Hour, false},
		"written after it":                 {0, true},
	} {
		s := newFixture(t)
		s.installAppd()
		sc := s.installScript(state.StyleLSB, daemonScript)
		other := exec.Command(filepath.Join(s.dir, "appd"), "1000")
		if err := other.Start(); err != nil {
			t.Fatal(err)
		}
		ended := make(chan error, 1)
		go func() { ended <- other.Wait() }()
		file, at := filepath.Join(s.dir, "pid"), time.Now().Add(-c.age)
		if err := os.WriteFile(file, fmt.Appendln(nil, other.Process.Pid), 0o644); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(file, at, at); err != nil {
			t.Fatal(err)
		}
		if is, err := sc.isRunning(wait.Context(t, time.Minute)); is != c.ends || err != nil {
			t.Errorf("%s: isRunning() = %v, %v; want true only if the pid file is not stale", name, is, err)
		}
		if !c.ends {
			checkError(t, name+": start", sc.Start(wait.Context(t, time.Minute), 1, false), "a stale pid file contains its process ID: remove the pid file")
		}
		checkError(t, name+": stop", sc.Stop(wait.Context(t, time.Minute)), "")
		if lives := proctest.IsAlive(other.Process.Pid); lives == c.ends {
			t.Errorf("%s: process alive after Stop = %v, want the opposite", name, lives)
		}
		_ = other.Process.Kill()
		<-ended
	}
}
