//go:build integration

package script

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources/internal/proctest"
	"github.com/picket-ha/picket/resources/process"
)

// database is a script whose service writes out for a while after SIGTERM, and whose stop does not wait for it.
const database = `case $1 in
start) setsid $D/db >/dev/null 2>&1 </dev/null & echo $! >$D/pid; echo $! >>$D/all
	until [ "$(cat $D/ready 2>/dev/null)" = $! ]; do sleep 0.05; done ;;
stop) [ -f $D/pid ] && kill $(cat $D/pid) 2>/dev/null; exit 0 ;;
restart) $0 stop; while kill -0 $(cat $D/pid) 2>/dev/null; do sleep 0.05; done; $0 start ;;
status) [ -f $D/pid ] && kill -0 $(cat $D/pid) 2>/dev/null && exit 0; exit 3 ;;
esac
`

// database installs the service beside its script.
func (s *stage) database(text string) *Script {
	s.t.Helper()
	db := "#!/bin/bash\ntrap 'end=1' TERM\necho $$ >" + s.dir + "/ready\nwhile [ -z \"$end\" ]; do sleep 0.2; done\n" +
		"[ -e " + s.dir + "/slow ] && sleep 3\necho good >>" + s.dir + "/ended\n"
	if err := proctest.WriteFile(filepath.Join(s.dir, "db"), []byte(db), 0o755); err != nil {
		s.t.Fatal(err)
	}
	return s.script(state.StyleLSB, text)
}

// byHand runs the script as an administrator does.
func (s *stage) byHand(sc *Script, action string) {
	s.t.Helper()
	cmd := exec.Command(sc.opt.Path, action)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if out, err := cmd.CombinedOutput(); err != nil {
		s.t.Fatalf("%s by hand: %v, %s", action, err, out)
	}
}

// TestStoppedMeansEnded: a stop ends when its service has ended by itself, however that was started, and whatever its
// script's stop says of it.
func TestStoppedMeansEnded(t *testing.T) {
	t.Parallel()
	proctest.Need(t, "setsid", "bash")
	again := func(s *stage, sc *Script) { s.byHand(sc, "restart") }
	look := func(s *stage, sc *Script) { wants(s.t, "monitor", sc.Monitor(wait.Context(s.t, time.Minute)), "") }
	g := proctest.NewGroup(t)
	defer g.Wait()
	for name, c := range map[string]struct {
		text  string
		atime bool // it is started at boot, before picket
		meet  []func(*stage, *Script)
		ends  string
	}{
		"a stop that returns early": {database, false, nil, "good"},
		"a stop that fails": {
			strings.Replace(database, "2>/dev/null; exit 0", "2>/dev/null; exit 1", 1), false, nil, "good"},
		"a stop that removes the pid file": {
			strings.Replace(database, "2>/dev/null; exit 0", "2>/dev/null; rm -f $D/pid", 1),
			false, []func(*stage, *Script){look, again}, "good good"},
		"restarted by hand":             {database, false, []func(*stage, *Script){look, again}, "good good"},
		"restarted by hand, and seen":   {database, false, []func(*stage, *Script){look, again, look}, "good good"},
		"restarted twice":               {database, false, []func(*stage, *Script){look, again, look, again}, "good good good"},
		"restarted right after a start": {database, false, []func(*stage, *Script){again}, "good good"},
		"restarted while picket was down": {database, false, []func(*stage, *Script){look, again, func(s *stage, sc *Script) {
			s.life()
			sc.opt.Supervisor = s.host
			wants(s.t, "adoption", sc.Start(wait.Context(s.t, time.Minute), 2, true), "")
		}}, "good good"},
		"started at boot": {
			strings.Replace(database, "2>/dev/null; exit 0", "2>/dev/null; rm -f $D/pid", 1),
			true, nil, "good"},
	} {
		g.Run(name, func(t *testing.T) {
			s := newStage(t)
			sc := s.database(c.text)
			if c.atime {
				s.byHand(sc, "start")
			}
			wants(t, "start", sc.Start(wait.Context(t, time.Minute), 1, false), "")
			for _, f := range c.meet {
				f(s, sc)
			}
			// Only this stop tests the waiting, so the service ends at once until now.
			wants(t, "slowing it down", os.WriteFile(filepath.Join(s.dir, "slow"), nil, 0o644), "")
			wants(t, "stop", sc.Stop(wait.Context(t, 2*time.Minute)), "")
			if got := s.read("ended"); got != c.ends {
				t.Errorf("its services ended %q, want %q", got, c.ends)
			}
		})
	}
}

// life begins another life of the daemon.
func (s *stage) life() {
	s.t.Helper()
	h, err := process.NewSupervisor(s.opt)
	if err != nil {
		s.t.Fatal(err)
	}
	s.host = h
}

// TestOnlyItsOwn: what only looks like the service is never signalled.
func TestOnlyItsOwn(t *testing.T) {
	t.Parallel()
	proctest.Need(t, "setsid")
	s := newStage(t)
	s.sleeps()
	sc := s.script(state.StyleLSB, daemon)
	other := func(args ...string) *exec.Cmd {
		cmd := exec.Command(filepath.Join(s.dir, "appd"), args...)
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
		return cmd
	}
	wants(t, "start", sc.Start(wait.Context(t, time.Minute), 1, false), "")
	wants(t, "monitor", sc.Monitor(wait.Context(t, time.Minute)), "")
	others := []*exec.Cmd{other("1000"), other("1001")}
	s.kill("pid")
	for s.runs("pid") {
		time.Sleep(time.Millisecond)
	}
	wants(t, "monitor of what has died", sc.Monitor(wait.Context(t, time.Minute)), "(not running)")
	wants(t, "stop", sc.Stop(wait.Context(t, time.Minute)), "")

	// Its pid file names another process, whose number is that of the service by chance.
	wants(t, "start", sc.Start(wait.Context(t, time.Minute), 2, false), "")
	wants(t, "monitor", sc.Monitor(wait.Context(t, time.Minute)), "")
	s.kill("pid")
	for s.runs("pid") {
		time.Sleep(time.Millisecond)
	}
	stranger := exec.Command("/bin/sleep", "1000")
	if err := stranger.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = stranger.Process.Kill(); _ = stranger.Wait() })
	file := filepath.Join(s.dir, "pid")
	if err := os.WriteFile(file, fmt.Appendln(nil, stranger.Process.Pid), 0o644); err != nil {
		t.Fatal(err)
	}
	old := time.Now().Add(-time.Hour)
	if err := os.Chtimes(file, old, old); err != nil {
		t.Fatal(err)
	}
	wants(t, "monitor of what has died", sc.Monitor(wait.Context(t, time.Minute)), "which is a different program")
	for _, cmd := range append(others, stranger) {
		if err := cmd.Process.Signal(syscall.Signal(0)); err != nil {
			t.Errorf("%v was ended: %v", cmd.Args, err)
		}
	}
}

// TestHeldByALookAlike: a service that somebody else has started, without anything that shows whose it is, is waited
// for, and is not ended.
func TestHeldByALookAlike(t *testing.T) {
	t.Parallel()
	proctest.Need(t, "setsid")
	s := newStage(t)
	s.sleeps()
	// Its status asks the service itself, which only answers whether it is there.
	sc := s.script(state.StyleLSB, `case $1 in
start) setsid $D/appd 1000 >/dev/null 2>&1 & echo $! >$D/number; : >$D/up ;;
stop) kill $(cat $D/number) 2>/dev/null; exit 0 ;;
status) /bin/ls $D/up >/dev/null 2>&1 && /bin/true $$ || exit 3 ;;
esac
`)
	wants(t, "start", sc.Start(wait.Context(t, time.Minute), 1, false), "")
	wants(t, "monitor", sc.Monitor(wait.Context(t, time.Minute)), "")
	s.kill("number")
	cmd := exec.Command(filepath.Join(s.dir, "appd"), "1000")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	name := fmt.Sprintf("appd (pid %d)", cmd.Process.Pid)
	wants(t, "stop", s.grace.Expire(t, 8*time.Second, sc.Stop), name)
	wants(t, "second stop", s.grace.Expire(t, 8*time.Second, sc.Stop), name)
	select {
	case err := <-ended:
		t.Fatalf("it was ended: %v", err)
	default:
	}
	_ = cmd.Process.Kill()
	<-ended
	if err := os.Remove(filepath.Join(s.dir, "up")); err != nil {
		t.Fatal(err)
	}
	wants(t, "stop once it has ended", sc.Stop(wait.Context(t, time.Minute)), "")
}
