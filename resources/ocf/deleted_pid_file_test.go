//go:build integration

package ocf

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources/internal/proctest"
)

// TestRestartWithDeletedPIDFile checks that a service which its agent cannot find is neither started again nor reported as stopped.
func TestRestartWithDeletedPIDFile(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "setsid")
	s := newFixture(t)
	a := s.installAgent("", portParam)
	checkError(t, "start", a.Start(wait.Context(t, time.Minute), 1, false), "")
	argv := strings.Fields(uniqueSleepCommand(s.dirs.Tmp))
	for command := []byte(nil); string(command) != strings.Join(argv, "\x00")+"\x00"; time.Sleep(time.Millisecond) {
		command, _ = os.ReadFile("/proc/" + s.readFile("pid") + "/cmdline")
	}
	checkError(t, "monitor", a.Monitor(wait.Context(t, time.Minute)), "")
	checkError(t, "manual stop", exec.Command("sh", "-c", `kill -9 $(cat "$0") && rm "$0"`, s.dirs.Tmp+"/pid").Run(), "")
	manual := exec.Command(argv[0], argv[1:]...)
	if err := manual.Start(); err != nil {
		t.Fatal(err)
	}
	end := func() { _ = manual.Process.Kill(); _ = manual.Wait() }
	defer end()
	checkError(t, "second start", a.Start(wait.Context(t, time.Minute), 1, false), "picket did not start it")
	checkError(t, "stop", s.grace.RunWithShortGrace(t, 5*time.Second, a.Stop), "an instance that picket did not start")
	if !proctest.IsAlive(manual.Process.Pid) {
		t.Error("the process was signaled")
	}
	end()
	checkError(t, "stop once the process has ended", a.Stop(wait.Context(t, time.Minute)), "")
}

// TestAdoptionWithDeletedPIDFile checks that a stop ends an adopted service that its agent has lost before the first health check.
func TestAdoptionWithDeletedPIDFile(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "setsid")
	for _, adopt := range []bool{false, true} {
		s := newFixture(t)
		a := s.installAgent("", portParam)
		argv := strings.Fields(uniqueSleepCommand(s.dirs.Tmp))
		manual := exec.Command(argv[0], argv[1:]...)
		checkError(t, "manual start", manual.Start(), "")
		go func() { _ = manual.Wait() }()
		defer manual.Process.Kill()
		checkError(t, "pid file", os.WriteFile(s.dirs.Tmp+"/pid", fmt.Appendln(nil, manual.Process.Pid), 0o644), "")
		checkError(t, "adoption", a.Start(wait.Context(t, time.Minute), 1, adopt), "")
		checkError(t, "removal", os.Remove(s.dirs.Tmp+"/pid"), "")
		checkError(t, "stop", s.grace.RunWithShortGrace(t, time.Minute, a.Stop), "")
		if proctest.IsAlive(manual.Process.Pid) {
			t.Errorf("adopt = %t: the service has survived its stop", adopt)
		}
	}
}
