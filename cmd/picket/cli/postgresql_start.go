package cli

import (
	"context"
	"fmt"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/display"
)

// restoreCheckTimeout limits how long an unresponsive node can delay "picket group start".
const restoreCheckTimeout = 3 * time.Second

// refuseStartAfterRestore refuses to start a stopped database if a backup has been restored on one of its nodes. The
// operator expects the restored data, but clients would write to the previous data on another node. The check asks the nodes,
// because the status can be a few seconds old, and it is skipped if they cannot be asked.
func (r *runner) refuseStartAfterRestore(ctx context.Context, op control.Operation) error {
	if op.Kind != "group-start" || op.Force {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, restoreCheckTimeout)
	defer cancel()
	db, err := r.findDatabase(ctx, []string{op.Group})
	if err != nil || db.group.Wanted == control.WantedStarted {
		return nil
	}
	servers, _ := r.compareServers(ctx, db)
	for _, s := range servers.Servers {
		if s.Restored != "" {
			return control.Refused(string(reason.DatabaseRestored),
				display.Line(fmt.Sprintf("%s on %s seems to have been restored (%s), and a start would not use that data", s.DataDir, s.Node, s.Restored)),
				fmt.Sprintf("to return all nodes to it, run: picket postgresql recover %s --node %s; to start without it, add --force", op.Group, s.Node))
		}
	}
	return nil
}
