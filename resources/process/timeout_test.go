package process

import (
	"fmt"
	"os"
	"testing"
	"time"
)

// TestStatusTimeoutGrows checks that a status action that timed out increases the timeout of the next one.
func TestStatusTimeoutGrows(t *testing.T) {
	t.Parallel()
	sv, err := NewSupervisor(Options{Dir: t.TempDir(), Space: fmt.Sprint("patience-", os.Getpid()), NoCgroup: true})
	if err != nil {
		t.Fatal(err)
	}
	const id = "script:/etc/picket/scripts/db"
	if got := sv.StatusTimeout(id, time.Second); got != firstStatusTime {
		t.Errorf("StatusTimeout without history = %s, want firstStatusTime", got)
	}
	if _, err := sv.Run(t.Context(), Job{Resource: id, Action: "status", Path: "/bin/true"}); err != nil {
		t.Fatal(err)
	}
	ctx := nearDeadlineContext{Context: t.Context(), left: 400 * time.Millisecond}
	if _, err := sv.Run(ctx, Job{Resource: id, Action: "status", Path: "/bin/sleep", Args: []string{"60"}}); err == nil {
		t.Fatal("Run succeeded, want a timeout")
	}
	if got := sv.StatusTimeout(id, time.Second); got < time.Second+4*300*time.Millisecond || got > time.Second+4*maxCountedTimeout {
		t.Errorf("StatusTimeout after a status timed out at about 0.35s = %s, want between 2.2s and 1s+4*maxCountedTimeout", got)
	}
}

// TestStatusTimeoutBeforeStop checks that a hung status action cannot use up the time of a stop, and that a
// slow one is not cut off.
func TestStatusTimeoutBeforeStop(t *testing.T) {
	const id = "script:/etc/picket/scripts/db"
	for _, c := range []struct {
		what                         string
		answered, cutOff, left, want time.Duration
	}{
		{"it has hung", 10 * time.Millisecond, 10 * time.Second, 30 * time.Second, 10 * time.Second},
		{"it answers late", 12 * time.Second, 0, 30 * time.Second, 26 * time.Second},
		{"the end of a lease", 400 * time.Millisecond, 0, 900 * time.Millisecond, 2800 * time.Millisecond},
	} {
		sv := newTestSupervisor(t, Options{Dir: t.TempDir(), Space: "before", NoCgroup: true})
		sv.recordStatusDuration(id, c.answered)
		sv.recordStatusTimeout(id, c.cutOff)
		if got := sv.statusTimeoutBeforeStop(id, c.left); got != c.want {
			t.Errorf("%s: statusTimeoutBeforeStop = %v with %v left, want %v", c.what, got, c.left, c.want)
		}
	}
}
