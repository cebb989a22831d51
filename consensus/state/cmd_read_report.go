package state

import (
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
)

// ReadState says whether a node's replica is fit to serve reads.
type ReadState string

// The values of ReadState.
const (
	ReadUndecided  ReadState = ""           // not judged since it became a replica, or since the limit changed
	ReadFit        ReadState = "fit"        // working, and within the lag limit
	ReadLagging    ReadState = "lagging"    // working, but beyond the lag limit
	ReadUnmeasured ReadState = "unmeasured" // working, but its lag is unknown
	ReadUnready    ReadState = "unready"    // not working as a replica
)

// ReadReport is a node's report on whether its replica qualifies for a read group. The lag itself changes too often for the
// log, so the node compares it with the limit and reports only the result. A report affects placement, but not safety.
type ReadReport struct {
	Group ids.Group `json:"group"`
	Node  ids.Node  `json:"node"`
	Boot  ids.Boot  `json:"boot"`
	// Source and MaxLag repeat the group's ReplicaOf. The report is void once either has changed.
	Source ids.Group `json:"source"`
	MaxLag int64     `json:"max_lag,omitempty"`
	Is     ReadState `json:"is,omitempty"`
}

// NewReadReport returns the report of an incarnation for read group gc.
func NewReadReport(gc *GroupConfig, by ids.Incarnation, is ReadState) ReadReport {
	return ReadReport{Group: gc.Name, Node: by.Node, Boot: by.Boot, Source: gc.ReplicaOf.Group, MaxLag: gc.ReplicaOf.MaxLag, Is: is}
}

// matches reports whether the report answers the question that configuration c asks of the node.
func (cmd ReadReport) matches(c *Config) bool {
	gc := c.Group(cmd.Group)
	return gc != nil && gc.ReplicaOf != nil && gc.ReplicaOf.Group == cmd.Source && gc.ReplicaOf.MaxLag == cmd.MaxLag &&
		slices.Contains(gc.Nodes, cmd.Node)
}

func (cmd ReadReport) apply(c applyContext) Result {
	if n := c.s.Node(cmd.Node); n == nil || n.Up.Boot != cmd.Boot || !cmd.matches(&c.s.Config) {
		return refuse(reason.RefusedStale, "node", clip(string(cmd.Node)))
	}
	if !slices.Contains([]ReadState{ReadUndecided, ReadFit, ReadLagging, ReadUnmeasured, ReadUnready}, cmd.Is) {
		return refuse(reason.RefusedUnknown, "what", "replica state", "name", clip(string(cmd.Is)))
	}
	g := c.mutableGroup(cmd.Group)
	g.ReadReports = upsertByNode(g.ReadReports, cmd, ReadReport.Author)
	return Result{}
}

// dropVoidReadReports removes the reports that a new configuration has made void.
func (c applyContext) dropVoidReadReports() {
	void := func(r ReadReport) bool { return !r.matches(&c.s.Config) }
	for i := range c.s.Groups {
		if slices.ContainsFunc(c.s.Groups[i].ReadReports, void) {
			g := c.mutableGroup(c.s.Groups[i].Name)
			g.ReadReports = cloneWithout(g.ReadReports, void)
		}
	}
}

func (cmd ReadReport) describe() string {
	return "report from " + string(cmd.Node) + " for read group " + string(cmd.Group)
}

func (cmd ReadReport) event(*State, uint64) Event {
	of := ReplicaOf{Group: cmd.Source, MaxLag: cmd.MaxLag}
	switch cmd.Is {
	case ReadUndecided:
		return Event{}
	case ReadFit:
		return groupEvent(cmd.Group, reason.Reason{}, "the replica on %s qualifies for group %s", cmd.Node, cmd.Group)
	}
	why := of.stateReason(cmd.Node, cmd.Is)
	return groupEvent(cmd.Group, why, "the replica on %s does not qualify for group %s: %s", cmd.Node, cmd.Group, why.Get("why"))
}

// Author returns the only node that may submit the command.
func (cmd ReadReport) Author() ids.Node { return cmd.Node }
