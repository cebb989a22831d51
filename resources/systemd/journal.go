package systemd

import (
	"context"
	"fmt"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/resources/kind"
	"github.com/picket-ha/picket/resources/process"
)

// journalDelay is the time that journald gets to store the last lines of a process that has just exited.
const journalDelay = 200 * time.Millisecond

// readJournal implements kind.Kind.ReadLog. It omits times and host names, so that the same failure reads the same on every node.
func readJournal(ctx context.Context, c state.ResourceConfig, on kind.Node, since time.Time) string {
	programs, err := on.Programs()
	if err != nil {
		return ""
	}
	if !bounded.Sleep(ctx, journalDelay) {
		return ""
	}
	// With --since, some versions apply --lines to the beginning, so the supervisor is left to keep the end.
	out, _ := programs.Run(ctx, process.Job{
		Resource: c.ID,
		Action:   "journalctl",
		Path:     "/usr/bin/env",
		Args:     []string{"journalctl", "--quiet", "--no-pager", "--output=cat", "--unit=" + c.Systemd.Unit, fmt.Sprintf("--since=@%d", since.Unix())},
		Env:      []string{"PATH=" + process.SearchPath},
	})
	return out.Stdout
}
