package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/api/operate"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/display"
)

const (
	// drillPollInterval is the interval at which the command polls the daemon during a drill.
	drillPollInterval = 250 * time.Millisecond
	// rejoinTimeout limits how long the command waits for a restarted node to rejoin the cluster before the
	// next drill.
	rejoinTimeout = time.Minute
	// drillStatusTimeout is how long the command tolerates getting no report of the drill from the local
	// daemon.
	drillStatusTimeout = 30 * time.Second
)

func (r *runner) fenceDrillCommand() *cobra.Command {
	var asJSON, watchdog bool
	var device, confirm string
	c := &cobra.Command{
		Use:   "drill NODE [--device D] [--watchdog]",
		Short: "Test fencing by powering off or resetting a standby node",
		Long: `Tests each fence device of NODE in turn: the device powers the node off, picket verifies the
power state, and the device powers the node on again. The command waits for the node to return
before the next test. Devices on the same level are tested together. THE MACHINE LOSES POWER
once for each level. Put NODE in standby first.

A drill uses the same procedure as real fencing. The measured times are recorded and appear in
"picket fence devices" and "picket fence history". Ctrl-C stops this command, but not a drill
that is in progress.

A successful drill proves the identity of a device that reports no UUID, such as a PDU. If
such a device belongs to another machine, THAT MACHINE LOSES POWER instead.

With --watchdog, the command tests the watchdog of NODE instead, WHICH RESETS THE MACHINE. picket
arms the watchdog and stops feeding it, and after the reset NODE reports how long that took. If
the reset took longer than the configured timeout and margin, picket automatically waits longer
for this watchdog in future. A watchdog that does not reset the machine within three times its
timeout is disarmed and no longer used for fencing.

Exit codes: 0 every device powered the node off and the node returned, or the test of the
watchdog has begun, 1 a test failed,
2 invalid usage, 3 no daemon or no quorum, 4 refused.`,
		Example: `  picket node standby node2
  picket fence drill node2
  picket node online node2`,
		Args: exactArgs("NODE"),
		RunE: wrapRunErrors(func(cmd *cobra.Command, args []string) error {
			if watchdog {
				return r.runWatchdogDrill(cmd, args[0], confirm)
			}
			list, err := r.runDrills(cmd, args[0], device, confirm, !asJSON)
			if asJSON && len(list) > 0 {
				if jsonErr := r.printJSON(r.drillResults(list)); jsonErr != nil {
					return jsonErr
				}
			}
			failed := func(d control.Drill) bool { return d.State != control.DrillOK }
			if err == nil && slices.ContainsFunc(list, failed) {
				return exitCode(control.ExitDegraded)
			}
			return err
		}),
	}
	c.Flags().StringVar(&device, "device", "", "test only this fence `DEVICE` and the others on its level")
	c.Flags().StringVar(&confirm, "confirm", "", "confirm by repeating the `NODE` name instead of typing it at the prompt")
	c.Flags().BoolVar(&watchdog, "watchdog", false, "test the watchdog instead, which resets the machine")
	c.MarkFlagsMutuallyExclusive("device", "watchdog")
	addJSONFlag(c, &asJSON)
	return c
}

// runWatchdogDrill starts a test of a node's watchdog. It does not wait for the reset.
func (r *runner) runWatchdogDrill(cmd *cobra.Command, node, confirm string) error {
	op := control.Operation{Kind: operate.WatchdogDrill, Node: node, Confirm: confirm}
	question := operate.Question{Warning: node + " will be reset without a clean shutdown.", Flags: "you must pass --confirm " + node}
	if err := r.promptForNodeAndReason(question, &op); err != nil {
		return err
	}
	a, err := r.sendOperation(cmd, op)
	if err != nil {
		return err
	}
	return r.printResult(r.jsonRequested, a, display.Printable(a.Text))
}

// drillResult is an element of the output of "picket fence drill --json", which is an array.
type drillResult struct {
	control.Drill
	// Changed is true in every element if any of the drills was started.
	Changed bool `json:"changed"`
}

func (r *runner) drillResults(drills []control.Drill) (out []drillResult) {
	for _, d := range drills {
		out = append(out, drillResult{Drill: d, Changed: r.changed})
	}
	return out
}

// runDrills tests the fence devices of a node, one level at a time, and returns the results. It stops at the
// first drill that starts and then fails, because a node that has not returned cannot be tested again.
func (r *runner) runDrills(cmd *cobra.Command, node, device, confirm string, print bool) ([]control.Drill, error) {
	ctx, cancel := requestContext(cmd)
	defer cancel()
	s, err := r.client().Status(ctx)
	if err != nil {
		return nil, err
	}
	devices, err := selectDrillDevices(s, node, device)
	if err != nil {
		return nil, err
	}
	op := control.Operation{Kind: operate.FenceDrill, Node: node, Confirm: confirm}
	warning := fmt.Sprintf("%s will be powered off by %s.", node, strings.Join(devices, ", then by "))
	if err := r.promptForNodeAndReason(operate.Question{Warning: warning, Flags: "you must confirm with --confirm " + node}, &op); err != nil {
		return nil, err
	}
	var out []control.Drill
	for i, d := range devices {
		if i > 0 {
			if err := r.waitForRejoin(cmd.Context(), node, s); err != nil {
				return out, err
			}
		}
		op.Device = d
		x, err := r.runDrill(cmd, op)
		if err != nil {
			var e *control.Error
			if len(devices) == 1 || !errors.As(err, &e) || e.Code != string(reason.FenceDeviceFailed) {
				return out, err
			}
			// The drill was refused before it switched the power, so the remaining devices can still be tested.
			out = append(out, control.Drill{
				Node:    node,
				Devices: []string{d},
				State:   control.DrillFailed,
				Text:    e.Text,
				Action:  e.Action,
			})
			r.notef("%s", e)
			continue
		}
		if out = append(out, x); print {
			r.printText(display.Printable(x.Text))
		}
		if x.State != control.DrillOK {
			if x.Action != "" {
				r.notef("%s", x.Action)
			}
			if left := devices[i+1:]; len(left) > 0 {
				r.notef("not tested: %s", strings.Join(left, ", "))
			}
			break
		}
	}
	return out, nil
}

// runDrill starts a drill of one fence device and waits for its result.
func (r *runner) runDrill(cmd *cobra.Command, op control.Operation) (control.Drill, error) {
	a, err := r.sendOperation(cmd, op)
	if err != nil {
		return control.Drill{}, err
	}
	return r.watchDrill(cmd.Context(), a.Index, op.Node, op.Device)
}

// selectDrillDevices returns device if it is not empty, and otherwise one fence device from each of the node's
// levels.
func selectDrillDevices(s control.Status, node, device string) ([]string, error) {
	i := slices.IndexFunc(s.Nodes, func(n control.NodeStatus) bool { return n.Name == node })
	switch {
	case i < 0:
		return nil, control.Refused(string(reason.RefusedUnknown), "node "+node+" is not in the cluster", "to list the nodes, run: picket status")
	case node == s.Node:
		return nil, control.Refused(string(reason.RefusedSelf),
			"you are logged in on "+node+", which the drill would power off", "run the command on another node")
	case device != "":
		return []string{device}, nil
	}
	var out []string
	levels := map[int]bool{}
	for _, f := range s.Nodes[i].Fence {
		if !levels[f.Level] {
			out = append(out, f.Device)
		}
		levels[f.Level] = true
	}
	if len(out) == 0 {
		return nil, control.Refused(string(reason.FenceNoDevice), node+" has no fence device to test",
			"to test its watchdog, run: picket fence drill --watchdog "+node)
	}
	return out, nil
}

// watchDrill prints the progress of a drill until it ends, and returns its result. After an interrupt, it
// returns an error that explains that the drill continues in the background.
func (r *runner) watchDrill(ctx context.Context, fence uint64, node, device string) (control.Drill, error) {
	lastText, lastSeen := "", time.Now()
	for {
		reqCtx, cancel := context.WithTimeout(ctx, 5*time.Second)
		list, err := r.client().FenceHistory(reqCtx)
		cancel()
		i := slices.IndexFunc(list, func(f control.FenceRecord) bool { return f.Intent == fence && f.Drill != nil })
		if i >= 0 {
			d := *list[i].Drill
			if lastSeen = time.Now(); d.State != control.DrillRunning {
				return d, nil
			}
			if d.Text != lastText {
				r.notef("%s", d.Text)
				lastText = d.Text
			}
		}
		stillRunning := &control.Error{
			Class:  control.ClassUnknown,
			Action: "to see the result, run: picket fence history",
			Text: fmt.Sprintf("the drill of fence device %s of %s continues in the background: %s will be powered off and on again",
				device, node, node),
		}
		if time.Since(lastSeen) > drillStatusTimeout {
			if err == nil {
				err = errors.New("the drill does not appear in this node's Raft log")
			}
			stillRunning.Text += "; " + err.Error()
			return control.Drill{}, stillRunning
		}
		if !bounded.Sleep(ctx, drillPollInterval) {
			return control.Drill{}, stillRunning
		}
	}
}

// hasRejoined reports whether the node is online, and is a voter again if it was one before.
func hasRejoined(node string, before, now control.Status) bool {
	wasVoter := slices.ContainsFunc(before.Nodes, func(n control.NodeStatus) bool { return n.Name == node && n.Voter })
	return slices.ContainsFunc(now.Nodes, func(n control.NodeStatus) bool {
		return n.Name == node && n.Is(state.NodeOnline) && (n.Voter || !wasVoter)
	})
}

// waitForRejoin waits until the node has rejoined the cluster after a drill.
func (r *runner) waitForRejoin(ctx context.Context, node string, before control.Status) error {
	for end := time.Now().Add(rejoinTimeout); ; {
		reqCtx, cancel := context.WithTimeout(ctx, 5*time.Second)
		s, err := r.client().Status(reqCtx)
		cancel()
		if err == nil && hasRejoined(node, before, s) {
			return nil
		}
		if time.Now().After(end) {
			return control.Unavailable("", node+" has restarted but has not rejoined the cluster yet",
				"after it has rejoined, run: picket fence drill "+node)
		}
		if !bounded.Sleep(ctx, drillPollInterval) {
			return ctx.Err()
		}
	}
}
