//go:build integration

package script

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources/internal/proctest"
)

// startAppd starts the service of daemonScript, and waits until a health check has seen its final command.
func (s *fixture) startAppd(sc *Script) {
	checkError(s.t, "start", sc.Start(wait.Context(s.t, time.Minute), 1, false), "")
	s.awaitAppd()
	checkError(s.t, "monitor", sc.Monitor(wait.Context(s.t, time.Minute)), "")
}

func (s *fixture) awaitAppd() {
	for {
		if command, _ := os.ReadFile("/proc/" + s.readFile("pid") + "/cmdline"); string(command) == s.dir+"/appd\x001000\x00" {
			return
		}
		time.Sleep(time.Millisecond)
	}
}

// TestRestartWithDeletedPIDFile checks that a service which its script cannot find keeps a stop from succeeding and
// a second instance from starting, without being signaled.
func TestRestartWithDeletedPIDFile(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "setsid")
	g := proctest.NewGroup(t)
	defer g.Wait()
	for _, reload := range []bool{false, true} {
		g.Run("reload "+strconv.FormatBool(reload), func(t *testing.T) {
			s := newFixture(t)
			s.installAppd()
			sc := s.installScript(state.StyleLSB, daemonScript)
			s.startAppd(sc)
			hide := func() {
				s.runManually(sc, "start")
				s.awaitAppd()
				if err := os.Rename(s.dir+"/pid", s.dir+"/hidden"); err != nil {
					t.Fatal(err)
				}
			}
			end := func(name string) {
				for s.killProcess(name); s.isProcessAlive(name); {
					time.Sleep(time.Millisecond)
				}
			}
			end("pid")
			for range 2 { // The replacement is replaced too.
				hide()
				if reload {
					s.restartDaemon()
					sc = s.installScript(state.StyleLSB, daemonScript)
					checkError(t, "adoption", sc.Start(wait.Context(t, time.Minute), 1, true), "picket did not start it")
				}
				checkError(t, "stop", s.grace.RunWithShortGrace(t, 5*time.Second, sc.Stop), "an instance that picket did not start")
				if !s.isProcessAlive("hidden") || s.readFile("pid") != "" {
					t.Fatal("the process was signaled, or a second instance was started")
				}
				end("hidden")
			}
			checkError(t, "stop once the process has ended", sc.Stop(wait.Context(t, time.Minute)), "")
		})
	}
}

// TestSameCommandElsewhere checks the processes that have the command of a service without having replaced it.
func TestSameCommandElsewhere(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "setsid")
	for name, c := range map[string]struct {
		earlier, serviceLives bool
		env                   []string
		namespaces            uintptr
	}{
		"started earlier":              {earlier: true},
		"beside the intact service":    {serviceLives: true},
		"service of another daemon":    {env: []string{"PICKET_SPACE=other"}},
		"container with its own table": {namespaces: syscall.CLONE_NEWUSER | syscall.CLONE_NEWPID},
	} {
		t.Run(name, func(t *testing.T) {
			s := newFixture(t)
			s.installAppd()
			sc := s.installScript(state.StyleLSB, daemonScript)
			other := exec.Command(filepath.Join(s.dir, "appd"), "1000")
			other.Env, other.SysProcAttr = c.env, &syscall.SysProcAttr{Cloneflags: c.namespaces}
			if !c.earlier {
				s.startAppd(sc)
			}
			if err := other.Start(); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = other.Process.Kill(); _ = other.Wait() })
			if c.earlier {
				time.Sleep(20 * time.Millisecond) // The start time of a process has a resolution of 10 ms.
				s.startAppd(sc)
			}
			if !c.serviceLives {
				for s.killProcess("pid"); s.isProcessAlive("pid"); {
					time.Sleep(time.Millisecond)
				}
			}
			checkError(t, "stop", sc.Stop(wait.Context(t, time.Minute)), "")
		})
	}
}

// TestAdoptionWithDeletedPIDFile checks that a stop ends an adopted service that its script has lost before the first health check.
func TestAdoptionWithDeletedPIDFile(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "setsid")
	s := newFixture(t)
	s.installAppd()
	sc := s.installScript(state.StyleLSB, daemonScript)
	s.runManually(sc, "start")
	s.awaitAppd()
	checkError(t, "adoption", sc.Start(wait.Context(t, time.Minute), 1, false), "")
	checkError(t, "removal", os.Rename(s.dir+"/pid", s.dir+"/hidden"), "")
	checkError(t, "stop", s.grace.RunWithShortGrace(t, time.Minute, sc.Stop), "")
	if s.isProcessAlive("hidden") {
		s.killProcess("hidden")
		t.Error("the service has survived its stop")
	}
}
