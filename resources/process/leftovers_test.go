//go:build integration

package process

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/integration/testlog"
	"github.com/picket-ha/picket/integration/tier"
	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources/internal/proctest"
)

// TestLeftovers checks that processes that outlive a stop action are sent SIGTERM if nothing else ends them,
// and are killed only after the grace period.
func TestLeftovers(t *testing.T) {
	t.Parallel()
	proctest.SkipUnlessInstalled(t, "bash", "setsid")
	var fs unix.Statfs_t
	if err := unix.Statfs(t.TempDir(), &fs); err != nil {
		t.Fatal(err)
	}
	const db = ids.Resource("script:/etc/init.d/db")
	group := proctest.NewGroup(t)
	defer group.Wait()
	for name, c := range map[string]struct {
		start string // start script; writes the main PID to $D/main
		crash bool   // kill the main process before the stop
		plain bool   // the stop action only removes the pid file
		late  bool   // the stop uses up its grace period
		want  string // expected contents of $D/ended
	}{
		"a database that writes out until it is asked again, and longer": {
			start: `setsid bash -c 'trap "n=x\$n" TERM; echo $$ >$D/main; until [ "$n" = xx ]; do sleep 0.05; done
				sleep 1; echo in order >$D/ended' >/dev/null 2>&1 &`,
			want: "in order",
		},
		"one that writes out and would be cut off by SIGTERM": {
			start: `setsid bash -c 'echo $$ >$D/main; for i in $(seq 60); do head -c 2097152 /dev/zero >$D/rows; sleep 0.1; done
				echo in order >$D/ended' >/dev/null 2>&1 &`,
			plain: true,
			want:  "in order",
		},
		"one that writes out with SIGTERM blocked, as a shell does while it starts a program": {
			start: `setsid env --block-signal=TERM bash -c 'echo $$ >$D/main; for i in $(seq 60); do head -c 2097152 /dev/zero >$D/rows
				sleep 0.1; done; echo in order >$D/ended' >/dev/null 2>&1 &`,
			plain: true,
			want:  "in order",
		},
		"an idle helper": {
			start: `sleep 1000 >/dev/null 2>&1 & setsid sh -c 'echo $$ >$D/main; exec sleep 1001' >/dev/null 2>&1 &`,
		},
		"a suspended one": {
			start: `sleep 1000 >/dev/null 2>&1 & kill -STOP $!; setsid sh -c 'echo $$ >$D/main; exec sleep 1001' >/dev/null 2>&1 &`,
		},
		"workers of a main process that was killed": {
			start: `setsid sh -c 'sleep 1000 & (while :; do sleep 1; done) & echo $$ >$D/main; wait' >/dev/null 2>&1 &`,
			crash: true,
		},
		"a daemon that ignores it": {
			start: `setsid sh -c 'trap "" TERM; echo $$ >$D/main; while :; do sleep 0.05; done' >/dev/null 2>&1 &`,
			late:  true,
		},
	} {
		group.Run(name, func(t *testing.T) {
			if c.plain && fs.Type == unix.TMPFS_MAGIC {
				t.Skip("the test directory is on tmpfs, so nothing is written to a disk")
			}
			forEachContainmentConcurrently(t, func(t *testing.T, opt Options) {
				dir, log := t.TempDir(), &testlog.Log{}
				opt.Logger = slog.New(slog.NewTextHandler(io.MultiWriter(t.Output(), log), nil))
				grace := &proctest.Grace{RealDeadlines: tier.Soak}
				opt.ShortenGrace = grace.Shorten
				sv, file := newTestSupervisor(t, opt), filepath.Join(dir, "main")
				path := writeScript(t, "export D="+dir+"\n"+c.start+"\nuntil [ -s $D/main ]; do sleep 0.01; done\n")
				start := Job{Resource: db, Service: true, Action: "start", Path: path, Env: plainEnv}
				if _, err := sv.Run(wait.Context(t, time.Minute), start); err != nil {
					t.Fatal(err)
				}
				sv.RecordStarted(db)
				kill := func(sig unix.Signal) error {
					pid := readPIDFile(file)
					if pid <= 1 || c.plain {
						return nil
					}
					return unix.Kill(pid, sig)
				}
				if c.crash {
					main, _ := readProc(readPIDFile(file))
					if err := kill(unix.SIGKILL); err != nil {
						t.Fatal(err)
					}
					for isAlive(main.PID, main.start) {
						time.Sleep(pollInterval)
					}
				}
				down := Stopping{
					Resource: db,
					// The stop action removes the pid file and returns at once.
					Stop: func(context.Context) error { return errors.Join(kill(unix.SIGTERM), os.RemoveAll(file)) },
					Ask: func(context.Context) (Answer, error) {
						if p, ok := readProc(readPIDFile(file)); ok && p.isRunning() {
							return AnswerRunning, errors.New("it runs")
						}
						return AnswerStopped, nil
					},
					Look: Job{Resource: db, Action: "status", Path: writeScript(t, "exit 3"), Env: plainEnv},
				}
				stop := func(ctx context.Context) error { return sv.StopService(ctx, down) }
				wasAsked := func() bool { return strings.Contains(log.String(), "sending them SIGTERM") }
				var err error
				if c.late {
					err = grace.RunWithGraceUntil(t, 16*time.Second, wasAsked, stop)
				} else {
					err = stop(wait.Context(t, 10*time.Minute))
				}
				left, lerr := sv.Processes(db)
				ended, _ := os.ReadFile(filepath.Join(dir, "ended"))
				if err != nil || lerr != nil || len(left) > 0 || strings.TrimSpace(string(ended)) != c.want {
					t.Errorf("stop error: %v; remaining processes: %v, %v; the service recorded %q on exit, want %q", err, left, lerr, ended, c.want)
				}
				late := strings.Contains(log.String(), "the service did not stop in time")
				asked := wasAsked()
				if late != c.late || asked == c.plain {
					t.Errorf("asked to exit: %v, want %v; killed: %v, want %v; log: %s", asked, !c.plain, late, c.late, log)
				}
			})
		})
	}
}
