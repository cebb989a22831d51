package operate

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// fenceTest checks a node's fence devices.
var fenceTest = Verb{
	Kind:   "fence-test",
	Object: "node",
	Line: &Line{
		Parent: "fence",
		Use:    "test NODE",
		Short:  "Check a node's fence devices without switching the power",
		Long: `Checks every fence device of NODE from each node that may have to use it. The check logs in,
verifies the machine's identity and reads the power state, but does not switch the power. To
verify that a device really powers the machine off, use "picket fence drill".`,
		Example: "  picket fence test node2",
	},
	Run: runFenceTest,
}

// runFenceTest checks a node's fence devices from every other node. A check logs in, verifies the machine's
// identity and reads the power state, but never sends a power command. The planner uses the results like those
// of any other device check.
func runFenceTest(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
	s := r.State()
	name := ids.Node(op.Node)
	nc := s.Config.Node(name)
	switch {
	case nc == nil && s.Node(name) == nil:
		return control.Answer{}, cluster.RefusalError(reason.New(reason.RefusedUnknown, "what", "node", "name", op.Node))
	case nc == nil || len(nc.Fence) == 0:
		return control.Answer{}, control.Refused(string(reason.FenceNoDevice), op.Node+" has no fence device to check",
			reason.New(reason.FenceNoDevice, "node", op.Node).Advice())
	case name == r.Self():
		return control.Answer{}, r.handOverLeadership(ctx) // a node does not check its own devices
	case s.Node(name) == nil:
		return control.Answer{}, control.Refused(string(reason.NodeNotAdmitted),
			op.Node+" has not joined the cluster, so picket cannot verify that its fence device controls the right machine",
			"join the node first; to get the command, run: picket token create")
	}
	all := r.checkDevicesFromAllNodes(ctx, name)
	var good, bad, notes []string
	for _, d := range nc.Fence {
		for _, c := range all {
			if f := c.factFor(d.ID); f != nil && f.OK {
				good = append(good, fmt.Sprintf("%s of %s works: it responds to %s and controls the right machine (identity %s)", d.ID, name, c.By, f.Identity))
			}
		}
	}
	for _, c := range all {
		var failures []string
		for _, f := range c.Facts {
			switch text := fmt.Sprintf("%s of %s: %s", f.Device, name, f.Detail); {
			case f.OK:
			case plan.IsExcusedCheckFailure(s, allDeviceFacts(all), f, func(ids.Node) bool { return true }):
				notes = append(notes, fmt.Sprintf("the check from witness %s failed, which is harmless while a member can use the device: %s", c.By, text))
			default:
				failures = append(failures, text)
			}
		}
		if len(failures) > 0 {
			bad = append(bad, fmt.Sprintf("the check from %s failed: %s", c.By, strings.Join(failures, "; ")))
		}
		if c.Unasked != "" {
			notes = append(notes, fmt.Sprintf("%s could not run the check: %s", c.By, c.Unasked))
		}
	}
	if len(bad) > 0 {
		return control.Answer{}, control.Refused(string(reason.FenceDeviceFailed),
			strings.Join(slices.Concat(bad, good, notes), "; "),
			"check the BMC's address, user and password file, and run picket doctor on each node")
	}
	return control.Answer{Text: strings.Join(good, "\n"), Notes: notes}, nil
}

// deviceCheckResult holds the results that one node obtained by checking the fence devices of another.
type deviceCheckResult struct {
	By    ids.Node          `json:"by"`
	Facts []plan.DeviceFact `json:"facts"`
	// Unasked explains why the node could not be queried, and is "" if it responded.
	Unasked string `json:"-"`
}

func (c deviceCheckResult) factFor(device string) *plan.DeviceFact {
	if i := slices.IndexFunc(c.Facts, func(f plan.DeviceFact) bool { return f.Device == device }); i >= 0 {
		return &c.Facts[i]
	}
	return nil
}

func allDeviceFacts(all []deviceCheckResult) (out []plan.DeviceFact) {
	for _, c := range all {
		out = append(out, c.Facts...)
	}
	return out
}

const (
	// callCheckFence is the RPC method that makes a node check the fence devices of the node named in the body.
	callCheckFence = "check-fence"
	// deviceCheckTimeout bounds the wait for another node's checks. Each check takes several seconds if the
	// device does not respond.
	deviceCheckTimeout = 20 * time.Second
)

// checkDevicesFromAllNodes makes every node that may have to fence the named node check its fence devices,
// concurrently. This node's result comes first.
func (r *Operations) checkDevicesFromAllNodes(ctx context.Context, name ids.Node) []deviceCheckResult {
	ctx, cancel := context.WithTimeout(ctx, deviceCheckTimeout)
	defer cancel()
	out := make([]deviceCheckResult, 1)
	var wg sync.WaitGroup
	wg.Go(func() { out[0] = r.checkDevicesLocally(name) })
	current := r.State()
	executors := slices.DeleteFunc(cluster.AnnouncedNodesExcept(current, r.Self(), name), current.IsReplicaOnly)
	answers := cluster.CallAll(ctx, executors, r.CallIdempotent, callCheckFence, []byte(name))
	wg.Wait()
	for _, a := range answers {
		var c deviceCheckResult
		err := a.Err
		if err == nil {
			err = json.Unmarshal(a.Body, &c)
		}
		if err != nil {
			c = deviceCheckResult{Unasked: err.Error()}
		}
		c.By = a.From
		for i := range c.Facts {
			c.Facts[i].Executor = a.From
		}
		out = append(out, c)
	}
	return out
}

// checkDevicesLocally checks the fence devices of the named node from this node.
func (r *Operations) checkDevicesLocally(name ids.Node) deviceCheckResult {
	s := r.State()
	out := deviceCheckResult{By: r.Self()}
	if nc := s.Config.Node(name); nc != nil && name != r.Self() {
		for _, d := range nc.Fence {
			f := r.CheckDevice(name, d)
			f.Executor, f.Node, f.Device = r.Self(), name, d.ID
			out.Facts = append(out.Facts, f)
		}
	}
	return out
}
