package daemon

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/node"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/resources"
)

// A clean stop takes as long as the services may take to stop. Where the majority goes with this node, those of other
// nodes count, too. Each stop is bounded in consensus/core; here the service manager is told that there is progress.
const (
	// stopPollInterval is the pause between two looks at a stop. Each tells the service manager to wait for stopMore from
	// then on, which ends its patience only once it has lasted for TimeoutStopSec (sd_notify(3), EXTEND_TIMEOUT_USEC).
	stopPollInterval = 5 * time.Second
	stopExtension    = 30 * time.Second
	// stopUnresponsiveTimeout is how long a node may answer nothing before its stop is given up.
	stopUnresponsiveTimeout = 80 * time.Second
)

// stop hands over what the node owns and ends it.
func (d *daemon) stop(n *node.Node) error {
	d.log.Info("shutting down gracefully; handing over this node's groups first")
	d.notify("STOPPING=1")
	d.liveness.stop() // from here on attend says how long it may take
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go d.reportStopProgress(ctx, cancel, n.View)
	clean := n.Shutdown(ctx)
	err := n.Close()
	if !clean {
		return errors.Join(errors.New("the node did not leave the cluster cleanly and may be fenced if it still had groups assigned"),
			err)
	}
	if d.watchdogDevice != nil && d.watchdogDevice.FD() >= 0 {
		h, text := d.watchdogDevice.Held(), "failed to disarm the watchdog; it will reset this machine"
		if h.CloseDisarms {
			text = "cannot verify that closing the device stops the watchdog; if it does not, it will reset this machine"
		}
		d.log.Error(text, "code", reason.WatchdogNotDisarmed, "device", h.Candidate.Path, "within", h.Timeout)
	}
	d.log.Info("left the cluster cleanly")
	return err
}

// reportStopProgress keeps the service manager waiting while the node answers, and tells it what the stop waits for. It calls
// giveUp when the node has not answered for stopUnresponsiveTimeout.
func (d *daemon) reportStopProgress(ctx context.Context, giveUp func(), view func(context.Context) (core.View, error)) {
	t := time.NewTicker(stopPollInterval)
	defer t.Stop()
	for lastResponse := time.Now(); ; {
		vctx, cancel := context.WithTimeout(ctx, stopPollInterval)
		v, err := view(vctx)
		cancel()
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			lastResponse = time.Now()
			d.notify(fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d", stopExtension.Microseconds()), "STATUS="+stopStatus(v))
		case time.Since(lastResponse) >= stopUnresponsiveTimeout:
			giveUp()
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		}
	}
}

// stopStatus says what a clean stop waits for.
func stopStatus(v core.View) string {
	var stopping []string
	for _, l := range v.Local {
		if l.Phase != resources.PhaseStopped || l.MayRun {
			stopping = append(stopping, string(l.Name))
		}
	}
	switch {
	case len(stopping) > 0:
		return "stopping " + strings.Join(stopping, ", ")
	case v.LeaveWaits != "":
		return "waiting for the other nodes to stop " + v.LeaveWaits + ", because the cluster loses quorum without this node"
	}
	return "leaving the cluster"
}
