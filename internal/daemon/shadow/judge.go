package shadow

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/display"
)

const (
	// settleTime is how long neither cluster manager may have changed a group's location before a difference
	// counts. The two do not detect a failure at the same moment.
	settleTime = 10 * time.Second
	// minAnomalyPolls is how many consecutive polls must show that a group runs nowhere or twice. One is not
	// enough, because the machines are not all observed at the same moment.
	minAnomalyPolls = 2
	// repeatWindow is how long a repeated difference only increments the count of the existing record. It is
	// multiplied by that count.
	repeatWindow = time.Hour
	// maxPollGap is the longest time between two polls that can count as downtime. A longer gap is ignored.
	maxPollGap = time.Minute
)

// GroupSnapshot holds where a resource group is really running and where picket has placed it, as of one poll.
type GroupSnapshot struct {
	Name ids.Group
	// Picket is the node on which picket considers the group to be running, or "" if there is none.
	Picket ids.Node
	// Why is picket's reason for its placement.
	Why string
	// Lost is the group's active node according to the Raft log, if that node's machine does not respond at
	// all.
	Lost ids.Node
	// MovedTo is the target of the group's current move in the Raft log, with which picket follows the real
	// service.
	MovedTo ids.Node
	// Real lists the nodes on which the whole group is running.
	Real []ids.Node
	// Lacks describes the resources that are missing on nodes that run only part of the group.
	Lacks string
	// RealFor is how long the group has been running on the first node of Real, and PicketFor is how long
	// picket has considered it to be running on Picket.
	RealFor, PicketFor time.Duration
	// Twice names a resource, or the whole group, that is running on several machines although it may run on
	// only one.
	Twice string
	// Where lists the machines that are running Twice.
	Where []ids.Node
	// Unknown explains why the group cannot be compared now. It is empty if the group can be compared.
	Unknown string
}

// Finding is one result of a comparison. It may call for an event, a record, a move, or any combination of
// them.
type Finding struct {
	Group ids.Group // Group is the resource group concerned, unless the finding is about fencing Node.
	Node  ids.Node
	// Say is the event to emit, if it is not zero.
	Say reason.Reason
	// Record is the record to add or replace, if it is not nil.
	Record *control.ShadowRecord
	// Follow is the node to which the group must be moved in the Raft log, so that picket's next decision
	// starts from where the service is really running.
	Follow ids.Node
	// Forget cancels an earlier move. Both cluster managers have left that node, so picket places the group
	// freely again.
	Forget bool
}

// Judge compares picket's decisions with what really happens. It never reads the clock. The leader sends it to
// the other nodes as JSON, so that the next leader can continue the comparison.
type Judge struct {
	// Last is the time of the latest poll, from which the next comparison measures downtime.
	Last time.Time `json:"last"`
	// Course holds the history of each group.
	Course map[ids.Group]*groupHistory `json:"course"`
	// Machines holds the real boot ID that was last seen for each node.
	Machines map[ids.Node]ids.Boot `json:"machines"`
	// Fenced holds the real boot ID that a machine had when picket would have fenced it, by record ID.
	Fenced map[string]ids.Boot `json:"fenced"`
}

// groupHistory is what the next comparison needs to know about a group's past.
type groupHistory struct {
	Real   ids.Node  `json:"real,omitempty"`
	Picket ids.Node  `json:"picket,omitempty"`
	Since  time.Time `json:"since"` // when Real or Picket last changed
	// Blind is the time that has accumulated while the group's location was unknown.
	Blind   time.Duration `json:"blind,omitempty"`
	Settled ids.Node      `json:"settled,omitempty"` // where the service ran before the open transition
	Open    *transition   `json:"open,omitempty"`
	// Told is the node on which the service runs against picket's decision, once that difference has been
	// reported. Differs is the reported reason.
	Told    ids.Node      `json:"told,omitempty"`
	Differs reason.Reason `json:"differs,omitzero"`
	Nowhere anomaly       `json:"nowhere,omitzero"`
	Twice   anomaly       `json:"twice,omitzero"`
}

// transition is the period from the first change of a group's location until both cluster managers have
// settled.
type transition struct {
	Began time.Time     `json:"began"`
	Other time.Duration `json:"other"` // downtime under the other cluster manager
	// Picket is the downtime that picket would have had.
	Picket time.Duration `json:"picket"`
}

// anomaly tracks a state that should not persist: a group that runs nowhere or twice. Looks counts the
// consecutive polls that have shown it.
type anomaly struct {
	Looks int           `json:"looks"`
	Since time.Time     `json:"since"`
	Last  time.Time     `json:"last"`
	Say   reason.Reason `json:"say,omitzero"` // set once the anomaly is confirmed
}

// update records one poll, which took place gap after the previous one. The event describes the anomaly, or is
// zero if the poll did not show it. The result began is true on the poll that confirms the anomaly, and
// duration is positive on the poll that ends a confirmed anomaly.
func (t *anomaly) update(now time.Time, gap time.Duration, event reason.Reason) (began bool, duration time.Duration) {
	if event.IsZero() {
		if !t.Say.IsZero() {
			duration = max(t.Last.Sub(t.Since), time.Millisecond)
		}
		*t = anomaly{}
		return false, duration
	}
	if t.Looks == 0 {
		t.Since = now.Add(-gap)
	}
	t.Last = now
	if t.Looks++; t.Looks >= minAnomalyPolls {
		began, t.Say = t.Say.IsZero(), event
	}
	return began, 0
}

// CompareGroups updates the history of all groups with the snapshots of one poll, and returns the new findings.
// The existing records are in past.
func (j *Judge) CompareGroups(now time.Time, all []GroupSnapshot, past []control.ShadowRecord) (out []Finding) {
	gap := now.Sub(j.Last)
	if j.Last.IsZero() || gap < 0 || gap > maxPollGap {
		gap = 0
	}
	j.Last = now
	previous := j.Course
	j.Course = map[ids.Group]*groupHistory{}
	for _, g := range all {
		c := previous[g.Name]
		if c == nil {
			c = &groupHistory{Since: now, Settled: g.Lost} // no history was received from a previous leader
		}
		j.Course[g.Name] = c
		if c.Blind += gap; g.Unknown == "" {
			out = append(out, c.compare(now, c.Blind, g, past)...)
			c.Blind = 0
		}
	}
	return out
}

// downtime returns how much of gap, the time since the last poll, a group was down. The group ran on previous
// at that poll, and has now been running on current for runningFor. An empty node name means that it was not
// running.
func downtime(gap time.Duration, previous, current ids.Node, runningFor time.Duration) time.Duration {
	switch {
	case current == "":
		return gap
	case current == previous:
		return 0
	}
	return max(gap-runningFor, 0)
}

// compare updates the history with one snapshot, which was taken gap after the previous usable one, and returns
// the new findings.
func (c *groupHistory) compare(now time.Time, gap time.Duration, g GroupSnapshot, past []control.ShadowRecord) []Finding {
	out := append(c.checkRunsOnSeveralNodes(now, gap, g), c.checkRunsNowhere(now, gap, g)...)
	actual := c.Real
	if len(g.Real) == 0 {
		actual = ""
	} else if !slices.Contains(g.Real, actual) {
		actual = g.Real[0]
	}
	otherDown, picketDown := downtime(gap, c.Real, actual, g.RealFor), downtime(gap, c.Picket, g.Picket, g.PicketFor)
	if actual != c.Real || g.Picket != c.Picket {
		c.Real, c.Picket, c.Since = actual, g.Picket, now
	}
	if c.Open != nil || actual != c.Settled && c.Settled != "" {
		if c.Open == nil {
			c.Open = &transition{Began: now.Add(-gap)}
		}
		c.Open.Other, c.Open.Picket = c.Open.Other+otherDown, c.Open.Picket+picketDown
		otherDown, picketDown = 0, 0
	}
	switch {
	case actual != "" && actual == g.Picket:
		if g.MovedTo != "" && g.MovedTo != actual {
			out = append(out, Finding{Group: g.Name, Forget: true})
		}
		return append(out, c.recordAgreement(now, g)...)
	case actual != "" && actual == c.Told:
		return out // already reported; picket is following, or rejects that node
	case c.Open == nil:
		c.Open = &transition{Began: now.Add(-gap), Other: otherDown, Picket: picketDown}
	}
	if actual != "" && now.Sub(c.Since) >= settleTime {
		out = append(out, c.recordDifference(g, past))
	}
	return out
}

// closeTransition ends the open transition and returns a record with its time and downtimes.
func (c *groupHistory) closeTransition(now time.Time, g GroupSnapshot) *control.ShadowRecord {
	e := c.Open
	if e == nil { // both cluster managers moved the group between two polls
		e = &transition{Began: now}
	}
	c.Open = nil
	return &control.ShadowRecord{
		ID:           fmt.Sprintf("%s@%d", g.Name, e.Began.UnixMilli()),
		Time:         e.Began,
		Times:        1,
		Kind:         control.ShadowMove,
		Group:        string(g.Name),
		OtherDownMS:  e.Other.Milliseconds(),
		PicketDownMS: e.Picket.Milliseconds(),
	}
}

// recordAgreement handles a poll in which both cluster managers have the group on the same node.
func (c *groupHistory) recordAgreement(now time.Time, g GroupSnapshot) []Finding {
	from, on := c.Settled, c.Real
	c.Settled, c.Told, c.Differs = on, "", reason.Reason{}
	r := c.closeTransition(now, g)
	if from == "" || from == on && r.OtherDownMS == 0 {
		return nil // this is the first observation, or only picket's log changed
	}
	r.Same = true
	if from == on {
		r.Other, r.Picket = "restarted it on "+string(on)+" after an outage", "would have left it there"
		return []Finding{{Group: g.Name, Record: r}} // checkRunsNowhere reports the recovery
	}
	r.Other, r.Picket = fmt.Sprintf("moved it from %s to %s", from, on), "would have done the same"
	return []Finding{{
		Group:  g.Name,
		Record: r,
		Say: reason.New(reason.ShadowSame, "group", string(g.Name),
			"from", string(from), "on", string(on), "down", formatMS(r.OtherDownMS), "own", formatMS(r.PicketDownMS)),
	}}
}

// recordDifference handles a group that the other cluster manager runs on a node that picket would not choose.
func (c *groupHistory) recordDifference(g GroupSnapshot, past []control.ShadowRecord) Finding {
	from, on, to := c.Settled, c.Real, c.Picket
	r := c.closeTransition(c.Since, g)
	r.Why = g.Why
	switch from {
	case "":
		r.Other = "runs it on " + string(on)
	case on:
		r.Other = "left it on " + string(on)
	default:
		r.Other = fmt.Sprintf("moved it from %s to %s", from, on)
	}
	c.Differs = reason.New(reason.ShadowDiffers, "group", string(g.Name), "on", string(on), "to", string(to), "why", g.Why)
	switch to {
	case "":
		r.Picket = choiceNoNode
		c.Differs = reason.New(reason.ShadowIdle, "group", string(g.Name), "on", string(on), "why", g.Why)
	case from:
		r.Picket = "would have left it on " + string(to)
	default:
		r.Picket = "would run it on " + string(to)
	}
	c.Settled, c.Told = on, on
	for _, o := range slices.Backward(past) {
		if o.Kind == r.Kind && o.Group == r.Group && !o.Same && strings.HasSuffix(o.Other, " "+string(on)) &&
			textNamesChosenNode(o.Picket, to) && r.Time.Sub(o.Time) < repeatWindow*time.Duration(max(o.Times, 1)) {
			o.Times++ // picket followed the service earlier and has returned to its own choice
			return Finding{Group: g.Name, Record: &o}
		}
	}
	return Finding{Group: g.Name, Record: r, Say: c.Differs, Follow: on}
}

// choiceNoNode is the text of a record in which picket would not run the group.
const choiceNoNode = "would not run it on any node"

// textNamesChosenNode reports whether the text of a stored record says that picket chose the given node, or no node if
// that is empty.
func textNamesChosenNode(text string, node ids.Node) bool {
	if node == "" {
		return text == choiceNoNode || text == "would run it nowhere" // The second form was stored by 31651f6.
	}
	return strings.HasSuffix(text, " "+string(node))
}

// checkRunsNowhere reports when a group that should be running stops running on any node, and when it recovers.
func (c *groupHistory) checkRunsNowhere(now time.Time, gap time.Duration, g GroupSnapshot) []Finding {
	event := reason.Reason{}
	if len(g.Real) == 0 {
		event = reason.New(reason.ShadowNowhere, "group", string(g.Name), "lacks", g.Lacks)
	}
	began, duration := c.Nowhere.update(now, gap, event)
	switch {
	case began:
		return []Finding{{Group: g.Name, Say: event}}
	case duration > 0:
		return []Finding{{
			Group: g.Name,
			Say: reason.New(reason.ShadowBack, "group", string(g.Name),
				"on", string(g.Real[0]), "down", formatMS(duration.Milliseconds())),
		}}
	}
	return nil
}

// checkRunsOnSeveralNodes reports when something that may run on only one machine begins and ceases to run on several.
func (c *groupHistory) checkRunsOnSeveralNodes(now time.Time, gap time.Duration, g GroupSnapshot) []Finding {
	event, since, was := reason.Reason{}, c.Twice.Since, c.Twice.Say
	if g.Twice != "" {
		event = reason.New(reason.ShadowTwice, "what", g.Twice, "nodes", display.And(g.Where))
	}
	began, duration := c.Twice.update(now, gap, event)
	if !began && duration == 0 {
		return nil
	}
	f := Finding{Group: g.Name, Say: event}
	if began {
		since, was = c.Twice.Since, event
	} else {
		f.Say = reason.New(reason.ShadowOnce, "what", was.Get("what"), "down", formatMS(duration.Milliseconds()))
	}
	f.Record = &control.ShadowRecord{
		ID:     fmt.Sprintf("%s@%d twice", g.Name, since.UnixMilli()),
		Time:   since,
		Times:  1,
		Kind:   control.ShadowTwice,
		Group:  string(g.Name),
		Picket: "would have run it on only one node",
		Other:  fmt.Sprintf("ran %s on %s at the same time", was.Get("what"), was.Get("nodes")),
	}
	if duration > 0 {
		f.Record.Other += " for " + formatMS(duration.Milliseconds())
	}
	return []Finding{f}
}

// placementKey returns a string that changes whenever the current or settled location of a group changes. The
// leader sends the Judge to the other nodes immediately after such a change.
func (j *Judge) placementKey() string {
	var out []string
	for name, c := range j.Course {
		out = append(out, fmt.Sprint(name, c.Real, c.Picket, c.Settled, c.Told))
	}
	slices.Sort(out)
	return fmt.Sprintf("%q", out)
}

// Conditions returns the current anomalies and differences, sorted by group.
func (j *Judge) Conditions() (out []plan.Condition) {
	for name, c := range j.Course {
		for _, r := range []reason.Reason{c.Twice.Say, c.Nowhere.Say, c.Differs} {
			if !r.IsZero() {
				out = append(out, plan.Condition{Subject: string(name), Reason: r})
			}
		}
	}
	slices.SortFunc(out, func(a, b plan.Condition) int { return strings.Compare(a.Subject, b.Subject) })
	return out
}

// HasTransitionOrAnomaly reports whether a transition or an anomaly is in progress, in which case the next poll should
// happen soon.
func (j *Judge) HasTransitionOrAnomaly() bool {
	for _, c := range j.Course {
		if c.Open != nil || c.Nowhere.Looks > 0 || c.Twice.Looks > 0 {
			return true
		}
	}
	return false
}

// formatMS formats a number of milliseconds as a duration, rounded to tenths of a second.
func formatMS(ms int64) string {
	return (time.Duration(ms) * time.Millisecond).Round(100 * time.Millisecond).String()
}
