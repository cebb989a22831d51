//go:build integration

package process

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/wait"
)

// TestSimilarProcessEscapes checks that a service does not count as confined if one of its processes is in its cgroup, and another
// one that may have been restarted by hand is not.
func TestSimilarProcessEscapes(t *testing.T) {
	t.Parallel()
	const app = "script:/etc/init.d/app"
	sv := newTestSupervisor(t, containmentOptions(t, "group"))
	start := Job{Resource: app, Action: "start", Service: true, Path: writeScript(t, "sleep 1000 &"), Env: plainEnv}
	if _, err := sv.Run(wait.Context(t, time.Minute), start); err != nil {
		t.Fatal(err)
	}
	sv.RecordStarted(app)
	if got, err := sv.Escape(app); got != "" || err != nil {
		t.Errorf("after the start, Escape() = %q, %v", got, err)
	}
	outside, _ := readProc(os.Getpid())
	hist := sv.loadHistory(app)
	hist.Alike = []knownProc{outside.toKnown()}
	if err := sv.saveHistory(app, hist); err != nil {
		t.Fatal(err)
	}
	if got, err := sv.Escape(app); !strings.Contains(got, fmt.Sprintf("(pid %d)", outside.PID)) || err != nil {
		t.Errorf("Escape() = %q, %v, want the process outside the cgroup", got, err)
	}
	if err := sv.TerminateAll(wait.Context(t, time.Minute), app); err != nil {
		t.Error(err)
	}
}
