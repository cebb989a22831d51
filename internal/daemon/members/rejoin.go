package members

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// This file handles a machine that has lost its disk and joins again under its old name. It is admitted as a
// new node that replaces the old one.

// voterRemovalTimeout bounds the wait for a removed node to leave the Raft configuration.
const voterRemovalTimeout = 5 * time.Second

// probeTimeout bounds the check for a daemon at a node's addresses.
const probeTimeout = time.Second

// admitNode proposes the admission a, after removing the node that it replaces, if any. If the replaced node
// was on standby, the new node is put on standby too.
func (adm *Admission) admitNode(ctx context.Context, a state.NodeAdmit) error {
	s := adm.Cluster.State()
	old := s.Node(a.Name)
	if err := adm.removeReplacedNode(ctx, s, old, a); err != nil {
		return err
	}
	if _, err := adm.Cluster.Propose(ctx, a); err != nil {
		return err
	}
	if old == nil {
		return nil
	}
	for r := range s.NodeRestrictions(old).All() {
		cmd := restoringCommand(r, a.Name)
		if cmd == nil {
			continue
		}
		if _, err := adm.Cluster.Propose(ctx, cmd); err != nil {
			adm.Log.Warn("failed to put a rejoined node back on standby", "code", reason.StandbyNotRestored, "node", a.Name, "err", err)
		}
	}
	return nil
}

// restoringCommand returns the command that imposes restriction r on node n, which has replaced a node with that
// restriction. It returns nil if the restriction ends with the old node.
func restoringCommand(r state.Restriction, n ids.Node) state.Command {
	switch r {
	case state.RestrictionStandby:
		return state.NodeMode{Node: n, Standby: true, Operator: "picket join of the same machine"}
	case state.RestrictionDrain, state.RestrictionReturnedDrain, state.RestrictionSuspendedDrain, state.RestrictionMaintenance,
		state.RestrictionQuarantine:
	case state.Unrestricted, state.RestrictionUnmanaged, state.RestrictionBan: // These do not belong to a node.
	}
	return nil
}

// removeReplacedNode removes the existing node old if its machine is joining again. The old node must own no groups
// and show no sign of life, and the machine must have one of its addresses and a token from an administrator. A
// running node is never replaced. The error tells the operator what to do.
func (adm *Admission) removeReplacedNode(ctx context.Context, s state.State, old *state.Node, a state.NodeAdmit) error {
	if old != nil && !old.Up.IsZero() && old.Key != a.Key {
		if err := adm.checkReplaceable(ctx, s, old, a); err != nil {
			return err
		}
		adm.Log.Warn("a joining machine is replacing an unreachable node of the same name", "code", reason.NodeBeingReplaced, "node", a.Name)
		// Remove the node from the Raft configuration first. A voter that has forgotten its votes must not
		// vote, not even briefly.
		if err := adm.Raft.RemoveServer(ctx, a.Name); err != nil {
			return temporaryError{fmt.Errorf("cannot remove %s from the voters: %w; try again in a few seconds", a.Name, err)}
		}
		if _, err := adm.Cluster.Propose(ctx, state.NodeRemove{Name: a.Name, Operator: "picket join of the same machine"}); err != nil {
			return err
		}
	}
	return adm.awaitRemoved(ctx, a.Name)
}

// awaitRemoved waits until a removed node that is joining again has left the Raft configuration, because its
// log and its votes are gone. It returns at once if the state contains the node.
func (adm *Admission) awaitRemoved(ctx context.Context, name ids.Node) error {
	ctx, cancel := context.WithTimeout(ctx, voterRemovalTimeout)
	defer cancel()
	for {
		if s := adm.Cluster.State(); s.Node(name) != nil {
			return nil
		}
		servers, _, err := adm.Raft.Servers()
		if err == nil && !slices.ContainsFunc(servers, func(x raftnode.Server) bool { return x.Name == name }) {
			return nil
		}
		if !bounded.Sleep(ctx, 20*time.Millisecond) {
			return temporaryError{fmt.Errorf("the removal of %s from the voters is still in progress: try again in a few seconds", name)}
		}
	}
}

// The refusals of a machine that joins under the name of an existing node, which is their first argument.
const (
	mayBeSameMachine = "%s is already a node of this cluster and appears to be running: %s; if it is this machine and its daemon " +
		"has just stopped, try again in %v; otherwise choose a different --name"
	isOtherMachine    = "%s is already a node of this cluster and is running: %s; choose a different --name"
	hasOtherAddresses = "%[1]s is already a node of this cluster, at %[2]s, and is down: to replace it with this machine, either use " +
		"one of those addresses, or first remove %[1]s from the cluster configuration and run 'picket node remove %[1]s'; " +
		"otherwise choose a different --name"
	hasOtherRole      = "%[1]s is a %[2]s of this cluster: to replace it, join with --role %[2]s"
	mayStillRunGroups = "%[1]s may still be running groups, because its previous system is not confirmed down (see picket status): " +
		"power off this machine, run 'picket fence confirm %[1]s' on another node, then power it on and join again"
)

// checkReplaceable returns an error if the machine that requests admission a may not replace the node old.
func (adm *Admission) checkReplaceable(ctx context.Context, s state.State, old *state.Node, a state.NodeAdmit) error {
	name := string(old.Name)
	sharesAddr := slices.ContainsFunc(a.Links, func(l state.LinkAddr) bool {
		return slices.ContainsFunc(old.Links, func(o state.LinkAddr) bool { return o.Addr == l.Addr })
	})
	switch sign, err := adm.findSignOfLife(ctx, s, old); {
	case err != nil:
		return temporaryError{err}
	case sign != "" && sharesAddr:
		return temporaryError{fmt.Errorf(mayBeSameMachine, name, sign, 2*adm.Timing(s).Dead)}
	case sign != "":
		return fmt.Errorf(isOtherMachine, name, sign)
	case !sharesAddr:
		var oldAddrs []string
		for _, l := range old.Links {
			oldAddrs = append(oldAddrs, l.Addr)
		}
		return fmt.Errorf(hasOtherAddresses, name, strings.Join(oldAddrs, ", "))
	}
	if old.Role != a.Role {
		return fmt.Errorf(hasOtherRole, name, old.Role)
	}
	isBeingFenced := slices.ContainsFunc(s.Fences, func(f state.Fence) bool { return f.IsOpen() && f.Target.Node == old.Name })
	if len(s.OwningBoots(old.Name)) > 0 || isBeingFenced {
		return temporaryError{fmt.Errorf(mayStillRunGroups, name)}
	}
	// Apply both commands to a copy of the state first, so that nothing is proposed that the state machine
	// would refuse, and an invalid token cannot remove a node.
	entry := func(cmd state.Command) state.Entry { return state.Entry{At: time.Now().UnixMilli(), Cmd: cmd} }
	next, r := state.Apply(s, s.Index+1, entry(state.NodeRemove{Name: old.Name}))
	if r.OK() {
		_, r = state.Apply(next, s.Index+2, entry(a))
	}
	switch {
	case r.OK():
		return nil
	case s.HasPendingPowerOff(old.Name): // resolves without intervention
		return temporaryError{cluster.RefusalError(r.Refused)}
	}
	return cluster.RefusalError(r.Refused)
}

// findSignOfLife describes evidence that node is running, or returns "" if there is none. Evidence is a
// heartbeat received by this or another node, or a daemon at one of the node's addresses. A refused connection
// does not count, because it comes from the kernel of the machine that is joining. The function returns an
// error if the leader is too new to tell.
func (adm *Admission) findSignOfLife(ctx context.Context, s state.State, node *state.Node) (string, error) {
	if node.Name == adm.Cluster.Self() {
		return "it is the leader", nil
	}
	v, err := adm.View(ctx)
	if err != nil {
		return "", err
	}
	for _, f := range v.Facts.Nodes {
		if f.Name == node.Name && (f.Ever && !f.Silent || f.Others) {
			return "it is sending heartbeats", nil
		}
	}
	pctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	probes, _ := adm.Answers(pctx, node.Name) // an error means that the node is unreachable
	for _, a := range probes {
		if a.Connected {
			return "its daemon accepts connections on " + a.Link, nil
		}
	}
	if t := adm.Timing(s); !v.Leading || v.Facts.Settled < 2*t.Dead && !node.Left {
		return "", fmt.Errorf("the leader was just elected and does not know yet whether %s is running: try again in %v", node.Name, 2*t.Dead)
	}
	return "", nil
}
