package state

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
)

// DescribeChanges describes in sentences how c differs from old, which is nil if there is no earlier configuration.
func DescribeChanges(old, c *Config) []string { return describeChanges(old, c, &State{}) }

// DescribeChanges describes in sentences how c differs from the current configuration, and which changed groups keep
// running. Predicting starts, stops and moves is left to the planner.
func (s *State) DescribeChanges(c *Config) []string {
	if s.Revision == 0 {
		return describeChanges(nil, c, s)
	}
	return describeChanges(&s.Config, c, s)
}

func describeChanges(old, c *Config, s *State) []string {
	if old == nil {
		old = &Config{Timing: c.Timing, SingleNode: c.SingleNode}
	}
	var out []string
	for _, g := range old.Groups {
		if c.Group(g.Name) == nil {
			out = append(out, fmt.Sprintf("group %s is removed after it has been stopped", g.Name))
		}
	}
	for i := range c.Groups {
		name := c.Groups[i].Name
		g := s.Group(name)
		runs := g != nil && s.IsRunning(g) && !g.Stopped && c.StartDisabledBy(name) == ""
		out = append(out, describeGroupChanges(old.Group(name), &c.Groups[i], runs)...)
		if text := describeStartChange(old, c, name, g); text != "" {
			out = append(out, text)
		}
	}
	out = append(out, describeStandbyWaivers(old, c)...)
	out = append(out, describeNodeChanges(old, c)...)
	switch {
	case old.Timing == c.Timing:
	case old.Timing.Profile != c.Timing.Profile:
		out = append(out, fmt.Sprintf("the timing changes from %s to %s", old.Timing.Profile, c.Timing.Profile))
	default:
		out = append(out, "the timing changes")
	}
	if a, b := old.quarantineLimit(), c.quarantineLimit(); a != b {
		out = append(out, map[bool]string{
			true:  "a node that is fenced often is no longer quarantined",
			false: fmt.Sprintf("a node that is fenced %d times in %v is quarantined", b.Count, b.Window),
		}[b.Count == 0])
	}
	if !reflect.DeepEqual(old.Alerts, c.Alerts) {
		out = append(out, map[bool]string{
			true:  "alerts are no longer sent",
			false: "the alert targets or their settings change",
		}[len(c.Alerts) == 0])
	}
	if old.SingleNode != c.SingleNode {
		out = append(out, map[bool]string{true: "single_node is accepted: groups run even if a node that they list has not joined",
			false: "single_node is no longer accepted"}[c.SingleNode])
	}
	if old.WatchdogEvidence != c.WatchdogEvidence {
		out = append(out, map[bool]string{true: "watchdog_evidence is any: software and virtual watchdogs count as confirmation of fencing",
			false: "watchdog_evidence is no longer any: only hardware watchdogs on bare metal count as confirmation of fencing"}[c.WatchdogEvidence == EvidenceAny])
	}
	return out
}

// describeStartChange describes how the effect of 'start: false' on a group changes, or returns "" if it does not. g is
// nil if the state of the group is unknown.
func describeStartChange(old, c *Config, name ids.Group, g *Group) string {
	switch was, is := old.StartDisabledBy(name), c.StartDisabledBy(name); {
	case was == is:
		return ""
	case is == name:
		return fmt.Sprintf("group %s is kept stopped (start: false)", name)
	case is != "":
		return fmt.Sprintf("group %s is kept stopped: it depends on group %s, which has 'start: false'", name, is)
	case g != nil && g.StoppedBy != "":
		return fmt.Sprintf("group %s stays stopped, as %s requested, until you run: picket group start %s", name, g.StoppedBy, name)
	}
	return fmt.Sprintf("group %s is no longer kept stopped", name)
}

func describeGroupChanges(old, g *GroupConfig, runs bool) []string {
	if old == nil {
		return []string{fmt.Sprintf("group %s is new", g.Name)}
	}
	var out []string
	add := func(f string, a ...any) { out = append(out, fmt.Sprintf("group %s ", g.Name)+fmt.Sprintf(f, a...)) }
	if gained := WithGainedDeadlines(old.Resources, g.Resources); !Untouched(gained, old.Resources) {
		add("gains the service deadline, which cuts the services of a failed node off from the network")
		withDeadlines := *old
		withDeadlines.Resources, old = gained, &withDeadlines
	}
	switch {
	case SameResources(old.Resources, g.Resources):
	case !runs:
		add("has changed resources: %s", describeResourceChanges(old.Resources, g.Resources))
	case addsPromotable(old.Resources, g.Resources):
		add("is restarted, because a replica is promoted only when the group starts: %s", describeResourceChanges(old.Resources, g.Resources))
	case changesReplicatedDisks(old.Resources, g.Resources):
		add("is restarted, because the proof of its DRBD resources changes: %s", describeResourceChanges(old.Resources, g.Resources))
	case changesDisks(old.Resources, g.Resources):
		add("is restarted, because disks are reserved only when the group starts: %s", describeResourceChanges(old.Resources, g.Resources))
	case len(ResourcesToRestart(old.Resources, g.Resources, g.Parallel)) > 0:
		add("keeps running: %s; these dependent resources are restarted: %s", describeResourceChanges(old.Resources, g.Resources), JoinResources(ResourcesToRestart(old.Resources, g.Resources, g.Parallel)))
	default:
		add("keeps running: %s", describeResourceChanges(old.Resources, g.Resources))
	}
	if !slices.Equal(old.Nodes, g.Nodes) {
		names := make([]string, len(g.Nodes))
		for i, n := range g.Nodes {
			names[i] = string(n)
		}
		add("has a new list of nodes: %s", strings.Join(names, ", "))
	}
	if old.Failback != g.Failback {
		add("%s", map[bool]string{true: "now fails back to its preferred node", false: "no longer fails back"}[g.Failback])
	}
	now := g.policies()
	for i, was := range old.policies() {
		if !slices.Equal(was.names, now[i].names) {
			add("%s", describePolicyChange(was.key, now[i].names))
		}
	}
	if !slices.Equal(old.PreferApart, g.PreferApart) {
		add("prefers to run apart from %s", cmp.Or(joinGroups(g.PreferApart), "no other group"))
	}
	if old.RecoverWith != g.RecoverWith {
		add("recovers beside %s", cmp.Or(joinGroups(g.recoveryPartners()), "no particular group"))
	}
	if !slices.Equal(old.Beside, g.Beside) {
		add("runs beside the clones of %s", cmp.Or(joinGroups(g.Beside), "no other group"))
	}
	if !slices.Equal(old.Async, g.Async) {
		add("%s", describeAsyncNodes(g.Async))
	}
	if !reflect.DeepEqual(old.ReplicaOf, g.ReplicaOf) {
		add("%s", g.ReplicaOf.describe())
	}
	if old.OnStopFail != g.OnStopFail {
		add(
			"%s",
			map[string]string{OnStopFailFence: "now has its node fenced whenever its stop fails", OnStopFailBlock: "no longer has its node fenced when its stop fails",
				"": "now has at most one node fenced when its stop fails"}[g.OnStopFail],
		)
	}
	if g.KeepWithoutQuorum && !old.KeepWithoutQuorum {
		add("now keeps running without quorum")
	} else if old.KeepWithoutQuorum && !g.KeepWithoutQuorum {
		add("now stops without quorum")
	}
	if old.ConnectionDrain != g.ConnectionDrain {
		add("drains its connections for %v before a planned stop", g.ConnectionDrain)
	}
	switch {
	case reflect.DeepEqual(old.ClientCheck, g.ClientCheck):
	case old.ClientCheck == nil:
		add("now fails over if the other nodes cannot reach it (client_check)")
	case g.ClientCheck == nil:
		add("no longer has a client_check")
	default:
		add("has a changed client_check")
	}
	if old.StopTimeout != g.StopTimeout || old.StartTimeout != g.StartTimeout {
		add("has new timeouts: start %v, stop %v", g.StartTimeout, g.StopTimeout)
	}
	return out
}

func describePolicyChange(key string, names []ids.Group) string {
	if len(names) == 0 {
		return map[string]string{"with": "is no longer colocated with another group", "apart": "may share a node with any group again", "after": "no longer starts after another group"}[key]
	}
	return map[string]string{"with": "is colocated with ", "apart": "never shares a node with ", "after": "starts after, and stops before, "}[key] + joinGroups(names)
}

// describeNodeChanges describes added and removed nodes, and changes to their fence devices, group limits and
// watchdogs.
func describeNodeChanges(old, c *Config) []string {
	var out []string
	for _, n := range old.Nodes {
		if c.Node(n.Name) == nil {
			out = append(out, fmt.Sprintf("node %s is no longer listed", n.Name))
		}
	}
	for _, n := range c.Nodes {
		o := old.Node(n.Name)
		switch {
		case o == nil && len(old.Nodes) == 0: // Every node is new in the first configuration.
		case o == nil:
			out = append(out, fmt.Sprintf("node %s is new", n.Name))
		case !slices.EqualFunc(o.Fence, n.Fence, sameDevice):
			out = append(out, fmt.Sprintf("node %s has changed fence devices, which will be checked again", n.Name))
		}
		if o != nil && o.MaxGroups != n.MaxGroups {
			out = append(out, fmt.Sprintf("node %s may run %s; its current groups stay", n.Name, describeGroupLimit(n.MaxGroups)))
		}
		out = append(out, describeWatchdogChanges(o, &n)...)
	}
	return out
}

func describeGroupLimit(n int) string {
	if n == 0 {
		return "any number of groups"
	}
	return fmt.Sprintf("at most %d groups", n)
}

func describeWatchdogChanges(old, n *NodeConfig) []string {
	had := old != nil && old.Watchdog != nil
	switch {
	case !had && n.Watchdog == nil:
		return nil
	case !had && old == nil:
		return nil // The new node is already reported.
	case !had:
		return []string{fmt.Sprintf("node %s now uses a watchdog, and receives no group until it has reported one", n.Name)}
	case n.Watchdog == nil:
		return []string{fmt.Sprintf("node %s no longer uses a watchdog", n.Name)}
	case *old.Watchdog != *n.Watchdog:
		return []string{fmt.Sprintf("the watchdog settings of node %s change", n.Name)}
	}
	return nil
}
