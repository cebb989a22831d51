package state

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// CheckConfig checks the properties of a configuration on which Apply relies, regardless of its origin: names,
// references, uniqueness of resources and the timing inequalities. Package internal/config produces the
// user-friendly errors.
func CheckConfig(c *Config) error {
	if err := ids.CheckName("cluster name", c.Cluster); err != nil {
		return err
	}
	if err := CheckTiming(c.Timing); err != nil {
		return err
	}
	if len(c.Source) > MaxConfigSource || len(c.Nodes) > MaxNodes || len(c.Groups) > MaxGroupsLimit {
		return fmt.Errorf("the configuration is too large: the limits are %d nodes, %d groups and %d bytes", MaxNodes, MaxGroupsLimit, MaxConfigSource)
	}
	for i, n := range c.Nodes {
		if err := ids.CheckName("node name", string(n.Name)); err != nil {
			return err
		}
		if i > 0 && c.Nodes[i-1].Name >= n.Name {
			return fmt.Errorf("the nodes are not sorted by name at %s", n.Name)
		}
		for j, d := range n.Fence {
			if d.ID == "" || slices.ContainsFunc(n.Fence[:j], func(o FenceDevice) bool { return o.ID == d.ID }) {
				return fmt.Errorf("node %s has two fence devices named %q", n.Name, d.ID)
			}
		}
	}
	if err := CheckWatchdogs(c); err != nil {
		return err
	}
	if err := CheckConnectivity(c.Connectivity); err != nil {
		return err
	}
	if err := checkClientChecks(c); err != nil {
		return err
	}
	if err := checkAlertTargets(c); err != nil {
		return err
	}
	return checkGroups(c)
}

func checkGroups(c *Config) error {
	owner := map[ids.Resource]ids.Group{}
	for i, g := range c.Groups {
		if err := ids.CheckName("group name", string(g.Name)); err != nil {
			return err
		}
		if i > 0 && c.Groups[i-1].Name >= g.Name {
			return fmt.Errorf("the groups are not sorted by name at %s", g.Name)
		}
		if len(g.Nodes) == 0 || len(g.Resources) == 0 || g.StartTimeout <= 0 || g.StopTimeout <= 0 {
			return fmt.Errorf("group %s needs nodes, resources and timeouts", g.Name)
		}
		if g.StartTimeout > MaxTimeout || g.StopTimeout > MaxTimeout {
			return fmt.Errorf("group %s: start_timeout and stop_timeout must be at most %v", g.Name, MaxTimeout)
		}
		if g.ConnectionDrain < 0 || g.ConnectionDrain > MaxConnectionDrain {
			return fmt.Errorf("group %s: connection_drain must be between 0 and %v", g.Name, MaxConnectionDrain)
		}
		if g.Connectivity != "" && g.Connectivity != ConnectivityIgnore {
			return fmt.Errorf("group %s: connectivity is %q, but the only valid value is %s", g.Name, g.Connectivity, ConnectivityIgnore)
		}
		for j, n := range g.Nodes {
			if c.Node(n) == nil {
				return fmt.Errorf("group %s lists node %s, which is not defined under 'nodes'", g.Name, n)
			}
			if slices.Contains(g.Nodes[:j], n) {
				return fmt.Errorf("group %s lists node %s twice", g.Name, n)
			}
		}
		if g.OnStopFail != "" && g.OnStopFail != OnStopFailFence && g.OnStopFail != OnStopFailBlock {
			return fmt.Errorf("group %s: on_stop_fail is %q, but must be %s or %s", g.Name, g.OnStopFail, OnStopFailFence,
				OnStopFailBlock)
		}
		if err := errors.Join(checkRestarts(&g), checkReservedDisks(&g)); err != nil {
			return err
		}
		for _, r := range g.Resources {
			if r.ID == "" || r.Monitor < 0 || r.Monitor > MaxTimeout {
				return fmt.Errorf("group %s: resource %q needs an id, and a monitor interval of at most %v", g.Name, r.ID, MaxTimeout)
			}
			if err := errors.Join(checkOperationTimeouts(&g, &r), checkLifetime(&g, &r), checkHealthCheck(&g, &r)); err != nil {
				return err
			}
			if o, ok := owner[r.ID]; ok {
				return fmt.Errorf("resource %s is in group %s and in group %s", r.ID, o, g.Name)
			}
			owner[r.ID] = g.Name
		}
	}
	if err := CheckPolicies(c); err != nil {
		return err
	}
	if err := checkReplicationConfig(c); err != nil {
		return err
	}
	if err := checkKeptGroups(c); err != nil {
		return err
	}
	return checkLimits(c)
}

// checkLimits checks the ranges of the max_groups and quarantine settings.
func checkLimits(c *Config) error {
	for _, n := range c.Nodes {
		if n.MaxGroups < 0 || n.MaxGroups > MaxGroupsLimit {
			return fmt.Errorf("node %s: max_groups must be 0 to %d", n.Name, MaxGroupsLimit)
		}
	}
	if l := c.Quarantine; l != nil && (l.Count < 0 || l.Count > MaxQuarantineCount || (l.Count > 0 && (l.Window <= 0 || l.Window > MaxOverrideDuration))) {
		return fmt.Errorf("quarantine must be 1 to %d fences within at most %d days, or off", MaxQuarantineCount, MaxOverrideDuration/(24*time.Hour))
	}
	return nil
}

// Violation describes a violated invariant.
type Violation struct {
	Rule string // a safety rule of consensus/DESIGN.md, such as "rule 4"
	Text string
}

// Check checks every invariant that can be verified from a single state. It returns nil if all of them hold.
func Check(s State) []Violation {
	var v []Violation
	violate := func(rule, f string, a ...any) { v = append(v, Violation{rule, fmt.Sprintf(f, a...)}) }
	checkFormat(&s, violate)
	checkDisks(&s, violate)
	checkConfirmation(&s, violate)
	held := make(map[ids.Resource]ids.Group, s.countHeldResources())
	epochs := make(map[ids.Epoch]ids.Group, len(s.Groups))
	for i := range s.Groups {
		g := &s.Groups[i]
		if (g.Epoch == 0) != g.Owner.IsZero() || (g.Epoch == 0) != (g.Phase == "") {
			violate("rule 1", "group %s: owner %s, epoch %d and phase %q are inconsistent", g.Name, g.Owner, g.Epoch, g.Phase)
		}
		if uint64(g.LastEpoch) > s.Index || g.Epoch > g.LastEpoch {
			violate("rule 1", "group %s: epoch %d, last %d, index %d", g.Name, g.Epoch, g.LastEpoch, s.Index)
		}
		if gc := s.Config.Group(g.Name); gc != nil && gc.Stopped && !g.Stopped {
			violate("start: false", "group %s is not marked as stopped", g.Name)
		}
		if g.Epoch == 0 {
			if s.Config.Group(g.Name) == nil {
				violate("rule 4", "group %s is not in the configuration and has no owner", g.Name)
			}
			continue
		}
		if o, ok := epochs[g.Epoch]; ok {
			violate("rule 1", "groups %s and %s share epoch %d", o, g.Name, g.Epoch)
		}
		epochs[g.Epoch] = g.Name
		n := s.Node(g.Owner.Node)
		if n == nil {
			violate("rule 4", "group %s is owned by %s, which was removed", g.Name, g.Owner.Node)
		} else if n.Role != Member {
			violate("rule 6", "group %s is owned by witness %s", g.Name, g.Owner.Node)
		} else if n.Up.Boot != g.Owner.Boot && s.OpenFence(g.Owner.Node, g.Owner.Boot) == nil {
			violate("rule 16", "group %s is owned by an older boot of %s without an open fence", g.Name, g.Owner.Node)
		}
		for j := range s.Fences {
			if f := &s.Fences[j]; !f.IsOpen() && f.Target.SameBoot(g.Owner) {
				violate("rule 2", "group %s is owned by %s, which was confirmed down at entry %d", g.Name, g.Owner, f.Confirmed)
			}
		}
		hold := func(r *ResourceConfig, twice bool) {
			if o, ok := held[r.ID]; ok && (o != g.Name || !twice) {
				violate("rule 4", "resource %s is held by groups %s and %s", r.ID, o, g.Name)
			}
			held[r.ID] = g.Name
		}
		for i := range g.Held {
			hold(&g.Held[i], false)
		}
		for i := range g.Dropped { // A reconfigured resource appears twice in its group, with the old and the new parameters.
			hold(&g.Dropped[i], true)
		}
	}
	if violate := checkHistory(s); violate != "" {
		v = append(v, Violation{"history", violate})
	}
	return append(v, checkNodesAndFences(s)...)
}

func checkNodesAndFences(s State) []Violation {
	var v []Violation
	violate := func(rule, f string, a ...any) { v = append(v, Violation{rule, fmt.Sprintf(f, a...)}) }
	for i := range s.Fences {
		f := &s.Fences[i]
		if n := s.Node(f.Target.Node); n != nil && !slices.Contains(n.MarkedBoots, f.Target.Boot) && f.IsOpen() {
			violate("rule 10", "fence %d: the boot of %s is not marked for fencing", f.ID, f.Target.Node)
		}
		if f.Confirmed != 0 && f.Evidence == nil {
			violate("rule 9", "fence %d is confirmed without evidence", f.ID)
		}
		if ev := f.Evidence; ev != nil && ((ev.Kind == Human && (ev.Operator == "" || ev.Why == "")) || (ev.Kind == Rebooted && (ev.NewBoot == "" || ev.NewBoot == f.Target.Boot))) {
			violate("rule 9", "fence %d: evidence %s lacks its supporting data", f.ID, ev.Kind)
		}
		if f.Evidence != nil && f.Evidence.Kind == PowerOff && whyPowerOffUnproven(f, f.Evidence.Attempt) != "" {
			violate("rule 9", "fence %d: %s", f.ID, whyPowerOffUnproven(f, f.Evidence.Attempt))
		}
		for j := range s.Fences[:i] {
			if o := &s.Fences[j]; o.IsOpen() && f.IsOpen() && o.Target.SameBoot(f.Target) {
				violate("rule 10", "fences %d and %d are open for one boot of %s", o.ID, f.ID, f.Target.Node)
			}
		}
		for _, a := range f.Attempts {
			if a.Executor == f.Target.Node {
				violate("rule 15", "fence %d: %s would fence itself", f.ID, a.Executor)
			}
		}
	}
	checkKeys(s.Keys, s.Index, violate)
	checkWatchdogs(s, violate)
	checkLapses(s, violate)
	checkFormerOwners(&s, violate)
	checkOverrides(s, violate)
	checkDrain(&s, violate)
	checkAlerts(&s, violate)
	for i, n := range s.Nodes {
		if i > 0 && s.Nodes[i-1].Name >= n.Name {
			violate("rule 1", "the nodes are not sorted by name at %s", n.Name)
		}
		if n.TickIndex > s.Index || n.Admitted > s.Index || n.Up.Gen > s.Index {
			violate("rule 1", "node %s refers to an index beyond the end of the Raft log", n.Name)
		}
	}
	return v
}

// endsOwnership reports whether cmd is allowed to end an ownership (rule 2).
func endsOwnership(cmd Command) bool {
	switch cmd.(type) {
	case Released, StartFailed, FenceConfirm, Lapsed:
		return true
	}
	return false
}

// CheckStep checks the invariants of the transition from old to new that cmd caused. In particular, an owner
// may be replaced only by no owner or by a later generation of the same boot, and a group without an owner may
// be granted only with a strictly greater epoch.
func CheckStep(old, new State, cmd Command) []Violation {
	var v []Violation
	violate := func(rule, f string, a ...any) { v = append(v, Violation{rule, fmt.Sprintf(f, a...)}) }
	for i := range old.Groups {
		o := &old.Groups[i]
		n := new.groupAt(i, o.Name)
		if n == nil {
			if o.Epoch != 0 {
				if !endsOwnership(cmd) {
					violate("rule 4", "group %s left the state while %s owned it", o.Name, o.Owner)
				}
			}
			continue
		}
		switch {
		case o.Epoch != 0 && n.Epoch == 0:
			if !endsOwnership(cmd) {
				violate("rule 2", "group %s lost its owner by %T", o.Name, cmd)
			}
		case o.Epoch != 0 && n.Epoch != o.Epoch:
			violate("rule 2", "group %s went from epoch %d to %d without a release", o.Name, o.Epoch, n.Epoch)
		case o.Epoch != 0 && !n.Owner.SameBoot(o.Owner):
			violate("rule 2", "group %s went from %s to %s in one epoch", o.Name, o.Owner, n.Owner)
		case o.Epoch != 0 && o.Phase != n.Phase && n.Phase == PhaseRevoked && isLeftToOperator(&old, o) && old.Config.Group(o.Name) != nil:
			violate("orders", "group %s is revoked by %T although it is unmanaged or its node is in maintenance mode", o.Name, cmd)
		case o.Epoch == 0 && n.Epoch != 0 && isAgainstOrders(old.Node(n.Owner.Node), o):
			violate("orders", "group %s is granted to %s against an operator's order", o.Name, n.Owner)
		case o.Epoch == 0 && n.Epoch != 0 && old.Node(n.Owner.Node).Quarantined != 0 && (!old.Has(ruleLastResort) || n.Why.Code != reason.LastResort):
			violate("orders", "group %s is granted to %s, which is quarantined", o.Name, n.Owner)
		case o.Epoch == 0 && n.Epoch != 0 && n.Epoch <= o.LastEpoch:
			violate("rule 1", "group %s: epoch %d is not greater than %d", o.Name, n.Epoch, o.LastEpoch)
		case o.Epoch == 0 && n.Epoch != 0 && (old.IsMarkedForFencing(n.Owner.Node, n.Owner.Boot) || old.IsBarredByPowerOff(n.Owner.Node, n.Held)):
			violate("rule 10", "group %s was granted to %s, which is marked for fencing or has a pending power command", n.Name, n.Owner)
		}
	}
	checkStepDrain(&old, &new, cmd, violate)
	v = append(v, checkStepReservations(old, new, cmd)...)
	v = append(v, checkStepDevices(old, new, cmd)...)
	v = append(v, checkStepConfirmation(old, new, cmd)...)
	v = append(v, checkStepClaims(old, new, cmd)...)
	v = append(v, checkStepReplicas(old, new, cmd)...)
	v = append(v, checkStepDetached(&old, &new, cmd)...)
	v = append(v, checkStepKept(&old, &new, cmd)...)
	return append(append(v, checkStepNodes(old, new, cmd)...), checkStepWatchdogs(old, new, cmd)...)
}

// checkStepReservations checks that every resource that an owner may be running stays reserved until the owner has
// reported it stopped (rule 4).
func checkStepReservations(old, new State, cmd Command) []Violation {
	var v []Violation
	for i := range old.Groups {
		o := &old.Groups[i]
		n := new.groupAt(i, o.Name)
		if n == nil || o.Epoch == 0 || n.Epoch != o.Epoch || (SameResources(o.Held, n.Held) && len(o.Dropped) == len(n.Dropped)) {
			continue
		}
		lost := ResourcesToStop(slices.Concat(o.Held, o.Dropped), slices.Concat(n.Held, n.Dropped))
		if settled, ok := cmd.(Settled); len(lost) > 0 && !(ok && settled.Group == o.Name) {
			v = append(v, Violation{"rule 4", fmt.Sprintf("group %s: %s may be running on %s, but is no longer reserved for it after %T", o.Name, JoinResources(lost), o.Owner, cmd)})
		}
	}
	return v
}

// checkStepNodes checks the changes that one transition makes to incarnations and fences.
func checkStepNodes(old, new State, cmd Command) []Violation {
	var v []Violation
	violate := func(rule, f string, a ...any) { v = append(v, Violation{rule, fmt.Sprintf(f, a...)}) }
	for i := range old.Nodes {
		o := &old.Nodes[i]
		n := new.Node(o.Name)
		if n == nil {
			continue
		}
		marked := slices.Contains(o.MarkedBoots, n.Up.Boot)
		switch {
		case n.Up != o.Up && (marked || slices.Contains(o.PastBoots, n.Up.Boot) || n.Up.Gen <= o.Up.Gen):
			violate("rule 3", "node %s changed from incarnation %s to %s, which is older or marked for fencing", o.Name, o.Up, n.Up)
		case n.TickIndex > o.TickIndex && marked:
			violate("rule 10", "node %s had its lease renewed although its boot is marked for fencing", o.Name)
		}
	}
	for i := range new.Fences {
		n := &new.Fences[i]
		o := old.Fence(n.ID)
		switch {
		case o == nil && n.Operator == "" && len(old.OwnedGroups(n.Target.Node, n.Target.Boot)) == 0:
			violate("rule 19", "fence %d: %s owned no groups", n.ID, n.Target)
		case o != nil && !o.IsOpen() && (n.Confirmed != o.Confirmed || n.Target != o.Target):
			violate("rule 9", "fence %d was changed by %T after it was confirmed", n.ID, cmd)
		}
	}
	return v
}

// checkHistory checks that the configuration history is ordered, is within its limits and ends with the current
// revision. It returns a description of the violation, or "".
func checkHistory(s State) string {
	size := 0
	for i, r := range s.History {
		last := i == len(s.History)-1
		if size += len(r.Source); last != (r.Revision == s.Revision) || (last && r.Source != "") || (i > 0 && s.History[i-1].Revision >= r.Revision) {
			return fmt.Sprintf("revision %d is inconsistent with the current revision %d", r.Revision, s.Revision)
		}
	}
	if len(s.History) > MaxHistory || size > MaxHistoryBytes {
		return fmt.Sprintf("%d revisions of %d bytes exceed the history limit", len(s.History), size)
	}
	return ""
}

// isLeftToOperator reports whether the owned group g must not be revoked. It repeats State.IsUnmanaged, because the checks
// must not rely on restrictionTable.
func isLeftToOperator(s *State, g *Group) bool {
	n := s.Node(g.Owner.Node)
	return n != nil && !n.Leaving && (g.Unmanaged || n.Maintenance)
}

// isAgainstOrders reports whether an operator has forbidden a grant of group g to node n.
func isAgainstOrders(n *Node, g *Group) bool {
	return n.Standby || n.Maintenance || g.Unmanaged || g.BanFrom(n.Name) != nil
}
