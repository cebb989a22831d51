package meter

import (
	"context"
	"errors"
	"os/exec"
	"testing"
	"testing/synctest"
	"time"

	"github.com/picket-ha/picket/integration/wait"
)

// TestRunUntilStalled checks that rare progress keeps an operation running for a day, and that the limit counts from the last
// progress, even while another test is blocked.
func TestRunUntilStalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit, step, day = 10 * time.Minute, 9 * time.Minute, 24 * time.Hour
		began := time.Now()
		slow := Changes(func() (time.Duration, bool) { return min(time.Since(began), day) / step, true })
		blocked := func() bool { <-t.Context().Done(); return false }
		err := RunUntilStalled(t.Context(), limit, func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }, blocked, slow)
		if idle := time.Since(began) - day; !errors.Is(err, ErrStalled) || idle < limit || idle > limit+limit/stallSamples {
			t.Errorf("got %v after %v without progress", err, idle)
		}
	})
}

// TestWorking checks that a waiting program is idle, and that one byte that its child copies is progress.
func TestWorking(t *testing.T) {
	cmd := exec.Command("sh", "-c", "cat; true")
	in, err1 := cmd.StdinPipe()
	out, err2 := cmd.StdoutPipe()
	if err := errors.Join(err1, err2, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	defer cmd.Wait()
	defer in.Close()
	working := Working(func() ([]int, error) { return WithDescendants([]int{cmd.Process.Pid}) })
	for range 3 {
		wait.Until(t, time.Minute, "the program is idle", func() bool { return !working() })
		_, err1 = in.Write([]byte{0})
		_, err2 = out.Read([]byte{0})
		if err := errors.Join(err1, err2); err != nil || !working() {
			t.Fatalf("no progress was seen: %v", err)
		}
	}
}
