//go:build integration

package process

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources/internal/proctest"
)

// bothAtOnce is like both, but runs the subtests concurrently.
func bothAtOnce(t *testing.T, f func(t *testing.T, opt Options)) {
	g := proctest.NewGroup(t)
	defer g.Wait()
	for _, way := range ways {
		g.Run(way, func(t *testing.T) { f(t, contained(t, way)) })
	}
}

func init() { ways = append(ways, "group") }

// A start whose program goes on in the background: it lives on, also without the daemon, and is found by the next life
// however it hides: another session, no parent, no environment, deaf to SIGTERM. Clear ends all of it.
func TestServiceOutlivesTheDaemon(t *testing.T) {
	t.Parallel()
	proctest.Need(t, "setsid")
	bothAtOnce(t, func(t *testing.T, opt Options) {
		pids := filepath.Join(t.TempDir(), "pids")
		body := `trap '' TERM; setsid env -i /bin/sh -c 'trap "" TERM; echo $$ >>` + pids + `; (while :; do sleep 0.05; done) & echo $! >>` + pids + `; while :; do echo chatter; sleep 0.01; done' & exit 0`
		h := host(t, opt)
		j := Job{Resource: "script:/etc/init.d/hiding", Action: "start", Service: true, Path: script(t, body), Args: []string{"start"}, Env: plainEnv}
		out, err := h.Run(wait.Context(t, time.Minute), j)
		if err != nil || out.Code != 0 {
			t.Fatal(out, err)
		}
		for len(readPids(t, pids)) < 2 {
			time.Sleep(look)
		}
		next := host(t, opt) // another life of the daemon
		if next.base != h.base {
			t.Errorf("the next life looks in %s, not in %s", next.base, h.base)
		}
		list, err := next.Left(j.Resource)
		if err != nil || len(list) < 2 {
			t.Errorf("left: %v %v", list, err)
		}
		if other, err := next.Left("script:/etc/init.d/other"); err != nil || len(other) != 0 {
			t.Errorf("of another resource there is left: %v %v", other, err)
		}
		// With no time at all it says what there is; with time it ends it.
		soon, cancel := context.WithCancel(t.Context())
		cancel()
		if err := next.Clear(soon, j.Resource); err == nil || !strings.Contains(err.Error(), "are still running: ") {
			t.Errorf("without time: %v", err)
		}
		for _, p := range readPids(t, pids) {
			if _, ok := readProc(p); !ok {
				t.Errorf("process %d has ended: it was to outlive the daemon's pipes", p)
			}
		}
		if err := next.Clear(wait.Context(t, time.Minute), j.Resource); err != nil {
			t.Error(err)
		}
		for _, p := range readPids(t, pids) {
			if x, ok := readProc(p); ok && x.state != 'Z' && x.state != 'X' {
				t.Errorf("%v still runs", x)
			}
		}
		if list, err := next.Left(j.Resource); err != nil || len(list) != 0 {
			t.Errorf("left: %v %v", list, err)
		}
	})
}

func readPids(t *testing.T, file string) []int {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		return nil
	}
	var out []int
	for _, f := range strings.Fields(string(b)) {
		n, err := strconv.Atoi(f)
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, n)
	}
	return out
}

// A program that does not end is ended, also when it is deaf to SIGTERM, and what a check has started with it; another
// resource does not wait for it.
func TestTimeout(t *testing.T) {
	t.Parallel()
	proctest.Need(t, "setsid")
	bothAtOnce(t, func(t *testing.T, opt Options) {
		h, began := host(t, opt), filepath.Join(t.TempDir(), "began")
		hang := Job{Resource: "ocf:heartbeat:Hangs", Action: "monitor", Path: script(t, `trap '' TERM; setsid sleep 1000 & echo began >&2; : >`+began+`; while :; do sleep 0.1; done`), Env: plainEnv}
		endless, cancel := context.WithCancel(t.Context())
		defer cancel()
		done := make(chan error, 1)
		go func() {
			_, err := h.Run(endless, hang)
			done <- err
		}()
		wait.Until(t, time.Minute, "the program hangs", func() bool { return exists(began) })
		quick := Job{Resource: "ocf:heartbeat:Quick", Action: "monitor", Path: script(t, "exit 0"), Env: plainEnv}
		if _, err := h.Run(wait.Context(t, time.Minute), quick); err != nil || len(done) > 0 {
			t.Errorf("another resource waited: %v", err)
		}
		cancel()
		<-done
		if err := h.Clear(wait.Context(t, time.Minute), hang.Resource); err != nil {
			t.Fatal(err)
		}

		out, err := h.Run(hurried{Context: wait.Context(t, time.Minute), left: 3 * time.Second}, hang)
		if err == nil || err.Error() != "monitor timed out" || out.Stderr != "began" {
			t.Errorf("%v %+v", err, out)
		}
		if list, err := h.list(hang.Resource, probe); err != nil || len(list) != 0 {
			t.Errorf("left: %v %v", list, err)
		}
	})
}

// A daemon is killed in the middle of a start. The next one waits for that start and does not begin a second beside it;
// one that hangs is ended first.
func TestOneOperationAtATime(t *testing.T) {
	t.Parallel()
	g := proctest.NewGroup(t)
	defer g.Wait()
	for _, c := range []struct{ name, body string }{
		{"ends", `echo begin >>$LOG; sleep 0.7; echo end >>$LOG`},
		{"hangs", `echo begin >>$LOG; [ -e $LOG.hung ] || { trap '' TERM; : >$LOG.hung; while :; do sleep 0.1; done; }; echo end >>$LOG`},
	} {
		g.Run(c.name, func(t *testing.T) {
			bothAtOnce(t, func(t *testing.T, opt Options) {
				log := filepath.Join(t.TempDir(), "log")
				j := Job{Resource: "ocf:heartbeat:Slow", Action: "start", Service: true, Path: script(t, c.body), Env: append(plainEnv, "LOG="+log)}
				kept := opt
				kept.Logger = nil
				spec, err := json.Marshal(map[string]any{"Opt": kept, "Job": j})
				if err != nil {
					t.Fatal(err)
				}
				daemon := exec.Command(os.Args[0])
				daemon.Env = append(os.Environ(), lifeEnv+"="+string(spec))
				if err := daemon.Start(); err != nil {
					t.Fatal(err)
				}
				for logged(log) == "" || c.name == "hangs" && !exists(log+".hung") {
					time.Sleep(look)
				}
				_ = daemon.Process.Kill()
				_ = daemon.Wait()
				h, ctx := host(t, opt), wait.Context(t, time.Minute)
				if c.name == "hangs" {
					b, _ := os.ReadFile(h.recordPath(j.Resource))
					first, err := readRecord(b)
					if err != nil {
						t.Fatal(err)
					}
					ctx = hurried{ctx, time.Second, func() bool { return alive(first.PID, first.Start) }}
				}
				out, err := h.Run(ctx, j)
				if err != nil || out.Code != 0 {
					t.Fatal(out, err)
				}
				want := "begin end begin end"
				if c.name == "hangs" {
					want = "begin begin end"
				}
				if got := logged(log); got != want {
					t.Errorf("it was %s, want %s", got, want)
				}
			})
		})
	}
}
