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

	"github.com/picket-ha/picket/integration/wait"
	"github.com/picket-ha/picket/resources"
)

// TestStopServiceWaitsForWrites checks that a service is not killed while it flushes its data to disk.
func TestStopServiceWaitsForWrites(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		t.Fatal(err)
	}
	if fs.Type == unix.TMPFS_MAGIC {
		t.Skip(dir + " is in memory: nothing is written to a disk there")
	}
	forEachContainmentConcurrently(t, func(t *testing.T, opt Options) {
		opt.ShortenGrace = func(ctx context.Context) (context.Context, context.CancelFunc) {
			if fileExists(filepath.Join(dir, filepath.Base(t.Name())+".done")) {
				return context.WithCancel(ctx)
			}
			return context.WithTimeout(ctx, 6*time.Second)
		}
		sv, file := newTestSupervisor(t, opt), filepath.Join(dir, filepath.Base(t.Name()))
		// The service writes until the .done file appears.
		start := writeScript(
			t,
			": >"+file+"; (while [ ! -e "+file+".done ]; do head -c 2097152 /dev/zero >"+file+"; sleep 0.1; done; rm -f "+file+") &",
		)
		stop := writeScript(t, "while [ -e "+file+" ]; do sleep 0.05; done")
		job := func(action, path string) Job {
			return Job{Resource: "script:/etc/init.d/db", Service: true, Action: action, Path: path, Env: plainEnv}
		}
		if _, err := sv.Run(wait.Context(t, time.Minute), job("start", start)); err != nil {
			t.Fatal(err)
		}
		down := Stopping{
			Resource: "script:/etc/init.d/db",
			Stop: func(ctx context.Context) error {
				_, err := sv.Run(ctx, job("stop", stop))
				return err
			},
			Ask:  func(context.Context) (Answer, error) { return AnswerStopped, nil },
			Look: job("status", stop),
		}
		if err := sv.StopService(wait.Context(t, time.Minute), down); !errors.Is(err, resources.ErrAdvancing) {
			t.Fatalf("StopService while the service is writing = %v, want ErrAdvancing", err)
		}
		if list, err := sv.Processes("script:/etc/init.d/db"); err != nil || len(list) == 0 {
			t.Fatalf("the service was terminated while it was writing: processes %v, error %v", list, err)
		}
		if err := os.WriteFile(file+".done", nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := sv.StopService(wait.Context(t, time.Minute), down); err != nil {
			t.Errorf("StopService failed after the service finished writing: %v", err)
		}
	})
}
