//go:build integration

package process

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/integration/wait"
)

// TestStopResumesSuspendedService checks that a service that SIGSTOP has suspended can handle the SIGTERM of its
// stop action.
func TestStopResumesSuspendedService(t *testing.T) {
	t.Parallel()
	const db = ids.Resource("script:/etc/init.d/db")
	forEachContainmentConcurrently(t, func(t *testing.T, opt Options) {
		sv, dir := newTestSupervisor(t, opt), t.TempDir()
		path := writeScript(t, "export D="+dir+`
			setsid sh -c 'trap "touch $D/ended; exit" TERM; echo $$ >$D/main; while :; do sleep 0.05; done' >/dev/null 2>&1 &
			until [ -s $D/main ]; do sleep 0.01; done`)
		ctx := wait.Context(t, 10*time.Minute)
		if _, err := sv.Run(ctx, Job{Resource: db, Service: true, Action: "start", Path: path, Env: plainEnv}); err != nil {
			t.Fatal(err)
		}
		sv.RecordStarted(db)
		main, ok := readProc(readPIDFile(filepath.Join(dir, "main")))
		if !ok {
			t.Fatal("the service is not running")
		}
		isSuspended := func() bool { p, _ := readProc(main.PID); return p.state == 'T' }
		if err := unix.Kill(main.PID, unix.SIGSTOP); err != nil {
			t.Fatal(err)
		}
		for ctx.Err() == nil && !isSuspended() {
			time.Sleep(pollInterval)
		}
		err := sv.StopService(ctx, Stopping{
			Resource: db,
			Stop: func(context.Context) error {
				if isSuspended() {
					t.Error("the service is still suspended when its stop action runs")
					return unix.Kill(main.PID, unix.SIGKILL)
				}
				return unix.Kill(main.PID, unix.SIGTERM)
			},
			Ask: func(context.Context) (Answer, error) {
				if isAlive(main.PID, main.start) {
					return AnswerRunning, errors.New("it runs")
				}
				return AnswerStopped, nil
			},
			Look: Job{Resource: db, Action: "status", Path: writeScript(t, "exit 3"), Env: plainEnv},
		})
		if _, statErr := os.Stat(filepath.Join(dir, "ended")); err != nil || statErr != nil {
			t.Errorf("the service did not exit in an orderly way: %v", errors.Join(err, statErr))
		}
	})
}
