package operate

import (
	"context"
	"fmt"
	"slices"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/display"
)

// FenceDrill is the kind of operation that tests one fence device by powering its node off. The command line
// waits for each drill to finish before it continues with the next device.
const FenceDrill = "fence-drill"

var fenceDrill = Verb{
	Kind:   FenceDrill,
	Object: "node",
	Check: func(op control.Operation) *control.Error {
		switch {
		case op.Confirm != op.Node:
			return control.Usage("a fence drill powers the machine off, so it requires the node's name a second time: add --confirm %s", display.Truncate(op.Node, 80))
		case op.Device == "":
			return control.Usage("a fence drill of %s requires a device; to list the devices, run: picket fence devices", display.Truncate(op.Node, 80))
		}
		return nil
	},
	waits: fenceWaits,
	Run:   runFenceDrill,
}

// runFenceDrill powers off a node on which nothing depends, through one of its fence devices. It uses an
// ordinary fence, so that the drill exercises the same code as a real failure.
func runFenceDrill(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
	s, name := r.State(), ids.Node(op.Node)
	nc := s.Config.Node(name)
	switch {
	case s.Node(name) == nil:
		return control.Answer{}, cluster.RefusalError(reason.New(reason.RefusedUnknown, "what", "node", "name", op.Node))
	case nc == nil || nc.Device(op.Device) == nil:
		return control.Answer{}, cluster.RefusalError(reason.New(reason.RefusedUnknown, "what", "fence device", "name", op.Device+" of "+op.Node))
	}
	if err := r.refuseInShadow("the drill of a fence device"); err != nil {
		return control.Answer{}, err
	}
	if err := r.PrepareDrill(ctx, name); err != nil {
		return control.Answer{}, err
	}
	identify, err := r.checkDrillDevices(ctx, name, nc, op.Device)
	if err != nil {
		return control.Answer{}, err
	}
	if identify {
		if err := r.checkIdentityDrill(ctx, &s, s.Node(name).Up); err != nil {
			return control.Answer{}, err
		}
	}
	return r.commit(ctx, op, state.FenceIntent{
		Target:   s.Node(name).Up,
		Operator: operatorNameWithReason(op),
		Drill:    op.Device,
		Identify: identify,
		Reason:   reason.New(reason.OperatorFence, "why", "drill of "+op.Device),
	}, fmt.Sprintf("%s will be powered off through %s (see picket fence history)", name, op.Device))
}

// checkIdentityDrill refuses a drill of devices without a UUID unless its target is sending heartbeats. Any device would
// seem to have silenced a machine that is already down.
func (r *Operations) checkIdentityDrill(ctx context.Context, s *state.State, target ids.Incarnation) error {
	if !s.Has(state.RuleDrillProvesIdentity) {
		return cluster.RefusalError(s.MissingRuleReason("a drill of a fence device without a UUID", state.RuleDrillProvesIdentity))
	}
	v, err := r.leaderView(ctx)
	if err != nil {
		return err
	}
	isAlive := func(x plan.NodeFact) bool {
		return x.Name == target.Node && x.Ever && !x.Silent && x.Boot == target.Boot
	}
	if !slices.ContainsFunc(v.Facts.Nodes, isAlive) {
		return control.Refused(string(reason.NodeNotUp), string(target.Node)+" is not sending heartbeats, so a drill could not show which machine its device controls",
			"start the node, and repeat the drill")
	}
	return nil
}

// checkDrillDevices refuses a drill if the device, or another one of the same level, cannot currently be used
// by any node or controls a different machine. A device check reveals that without cutting the power. identify
// reports whether one of the devices relies on the drill for its identity.
func (r *Operations) checkDrillDevices(ctx context.Context, name ids.Node, nc *state.NodeConfig, device string) (identify bool, _ error) {
	all := r.checkDevicesFromAllNodes(ctx, name)
	for _, d := range nc.Fence {
		if d.Level != nc.Device(device).Level {
			continue
		}
		good, why := false, "no node could check it"
		for _, c := range all {
			if f := c.factFor(d.ID); f != nil && (f.OK || f.NoUUID) {
				good, identify = true, identify || f.NoUUID
			} else if f != nil {
				why = fmt.Sprintf("the check from %s failed: %s", c.By, f.Detail)
			}
		}
		if !good {
			return false, control.Refused(string(reason.FenceDeviceFailed),
				fmt.Sprintf("the drill was not started because %s of %s is not usable: %s", d.ID, name, why),
				"fix the device, then run: picket fence test "+string(name))
		}
	}
	return identify, nil
}

// WatchdogDrill is the kind of operation that tests a watchdog. Its command line is in package cli.
const WatchdogDrill = "watchdog-drill"

// watchdogDrill implements "picket fence drill --watchdog". It lets a node's watchdog reset the machine, to
// measure whether and when it does.
var watchdogDrill = Verb{
	Kind:   WatchdogDrill,
	Object: "node",
	Check: func(op control.Operation) *control.Error {
		if op.Confirm != op.Node {
			return control.Usage("a watchdog test resets the machine, so it requires the node's name a second time: add --confirm %s", display.Truncate(op.Node, 80))
		}
		return nil
	},
	alwaysActs: true,
	Run: func(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
		return r.Drill(ctx, op)
	},
}
