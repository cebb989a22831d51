package shadow

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
)

const (
	// settleTime is how long both cluster managers must have left things as they are before a difference counts: they
	// do not detect a failure at the same moment.
	settleTime = 10 * time.Second
	// minAnomalyPolls is how many looks in a row must show that something runs nowhere, or twice: not all machines look at the
	// same moment.
	minAnomalyPolls = 2
	// repeatWindow is how long a repeated difference only raises the count of its record.
	repeatWindow = time.Hour
	// maxPollGap is the longest time between two looks that is counted as downtime.
	maxPollGap = time.Minute
)

// GroupSnapshot is what is known of a group at one moment.
type GroupSnapshot struct {
	Name ids.Group
	// Picket is where picket has it running, "" for nowhere, and Why its reason.
	Picket ids.Node
	Why    string
	// Lost is the node that owns it by the log, where that one's machine is silent.
	Lost ids.Node
	// MovedTo is where the group was moved to follow the service.
	MovedTo ids.Node
	// Real are the nodes where all of it runs. Lacks says what is missing where only a part does.
	Real  []ids.Node
	Lacks string
	// RealFor is for how long it has been on the first of Real, and PicketFor for how long picket has had it there.
	RealFor, PicketFor time.Duration
	// Twice is what several machines have of which only one may, and Where they are.
	Twice string
	Where []ids.Node
	// Unknown says why nothing can be said now; "" where it can.
	Unknown string
}

// Finding is the result of a comparison: an event, a record, a move. Each may be missing.
type Finding struct {
	Group  ids.Group // or Node: what it is about
	Node   ids.Node
	Say    reason.Reason
	Record *control.ShadowRecord
	// Follow is where the group has to be moved in the log, so that picket's next decision begins where the service is.
	Follow ids.Node
	// Forget ends an earlier move: both managers have left that node, and picket decides for itself again.
	Forget bool
}

// Judge compares what picket decides with what really happens. It reads no clock. Each leader gets it from the one
// before.
type Judge struct {
	Last   time.Time                   `json:"last"` // of the newest look
	Course map[ids.Group]*groupHistory `json:"course"`
	// Machines are the boots of the machines themselves, as they were seen last, and Fenced those of the machines that
	// picket would have fenced, by the ids of the records.
	Machines map[ids.Node]ids.Boot `json:"machines"`
	Fenced   map[string]ids.Boot   `json:"fenced"`
}

// groupHistory is the history of a group, as far as the next comparison needs it.
type groupHistory struct {
	Real   ids.Node  `json:"real,omitempty"`
	Picket ids.Node  `json:"picket,omitempty"`
	Since  time.Time `json:"since"` // when one of the two changed last
	// Blind is how long it was not known where the group runs.
	Blind   time.Duration `json:"blind,omitempty"`
	Settled ids.Node      `json:"settled,omitempty"` // where the service was when all was quiet
	Open    *transition   `json:"open,omitempty"`
	// Told is the node on which the service runs and picket would not have it, once that was reported as Differs.
	Told    ids.Node      `json:"told,omitempty"`
	Differs reason.Reason `json:"differs,omitzero"`
	Nowhere anomaly       `json:"nowhere,omitzero"`
	Twice   anomaly       `json:"twice,omitzero"`
}

// transition lasts from the first change until both managers have settled.
type transition struct {
	Began  time.Time     `json:"began"`
	Other  time.Duration `json:"other"` // without service
	Picket time.Duration `json:"picket"`
}

// anomaly is a state that must not last: a group that runs nowhere, or twice.
type anomaly struct {
	Looks int           `json:"looks"`
	Since time.Time     `json:"since"`
	Last  time.Time     `json:"last"`
	Say   reason.Reason `json:"say,omitzero"` // once it is certain
}

// update takes in one look; say is zero where all is well. began is true once the anomaly is certain, and over is its
// length when it has ended.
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

// CompareGroups compares all groups after a look. past are the records so far.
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
			c = &groupHistory{Since: now, Settled: g.Lost} // a leader that was told nothing yet
		}
		j.Course[g.Name] = c
		if c.Blind += gap; g.Unknown == "" {
			out = append(out, c.compare(now, c.Blind, g, past)...)
			c.Blind = 0
		}
	}
	return out
}

// downtime is how much of the time since the last look (gap) a group was down, which ran on was then, runs on is now,
// and has been there since that long.
func downtime(gap time.Duration, previous, current ids.Node, runningFor time.Duration) time.Duration {
	switch {
	case current == "":
		return gap
	case current == previous:
		return 0
	}
	return max(gap-runningFor, 0)
}

func (c *groupHistory) compare(now time.Time, gap time.Duration, g GroupSnapshot, past []control.ShadowRecord) []Finding {
	out := append(c.checkRunsTwice(now, gap, g), c.checkRunsNowhere(now, gap, g)...)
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
		return out // picket follows, or would not have it there
	case c.Open == nil:
		c.Open = &transition{Began: now.Add(-gap), Other: otherDown, Picket: picketDown}
	}
	if actual != "" && now.Sub(c.Since) >= settleTime {
		out = append(out, c.recordDifference(g, past))
	}
	return out
}

// closeTransition makes the record of a transition that has ended.
func (c *groupHistory) closeTransition(now time.Time, g GroupSnapshot) *control.ShadowRecord {
	e := c.Open
	if e == nil { // both have changed between two looks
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

// recordAgreement is called when both managers have the group on one node.
func (c *groupHistory) recordAgreement(now time.Time, g GroupSnapshot) []Finding {
	from, on := c.Settled, c.Real
	c.Settled, c.Told, c.Differs = on, "", reason.Reason{}
	r := c.closeTransition(now, g)
	if from == "" || from == on && r.OtherDownMS == 0 {
		return nil // it was seen for the first time, or it only changed in picket's log
	}
	r.Same = true
	if from == on {
		r.Other, r.Picket = "restarted it on "+string(on)+" after an outage", "would have left it there"
		return []Finding{{Group: g.Name, Record: r}} // that it is back was said
	}
	r.Other, r.Picket = fmt.Sprintf("moved it from %s to %s", from, on), "would have done the same"
	return []Finding{{
		Group:  g.Name,
		Record: r,
		Say: reason.New(reason.ShadowSame, "group", string(g.Name),
			"from", string(from), "on", string(on), "down", formatMS(r.OtherDownMS), "own", formatMS(r.PicketDownMS)),
	}}
}

// recordDifference is called when the other manager has the group where picket would not have it.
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
		r.Picket = "would not run it on any node"
		c.Differs = reason.New(reason.ShadowIdle, "group", string(g.Name), "on", string(on), "why", g.Why)
	case from:
		r.Picket = "would have left it on " + string(to)
	default:
		r.Picket = "would run it on " + string(to)
	}
	c.Settled, c.Told = on, on
	for _, o := range slices.Backward(past) {
		if o.Kind == r.Kind && o.Group == r.Group && !o.Same && strings.HasSuffix(o.Other, " "+string(on)) &&
			strings.HasSuffix(o.Picket, " "+string(cmp.Or(to, "nowhere"))) && r.Time.Sub(o.Time) < repeatWindow*time.Duration(max(o.Times, 1)) {
			o.Times++ // picket was taken there, and has gone back to its own mind
			return Finding{Group: g.Name, Record: &o}
		}
	}
	return Finding{Group: g.Name, Record: r, Say: c.Differs, Follow: on}
}

// checkRunsNowhere reports a group that should run and runs nowhere.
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

// checkRunsTwice reports what runs on two machines and may run on one only.
func (c *groupHistory) checkRunsTwice(now time.Time, gap time.Duration, g GroupSnapshot) []Finding {
	event, since, was := reason.Reason{}, c.Twice.Since, c.Twice.Say
	if g.Twice != "" {
		event = reason.New(reason.ShadowTwice, "what", g.Twice, "nodes", joinNames(g.Where))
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

// placementKey sums up where the groups are and were. A change of it is sent to the other nodes at once.
func (j *Judge) placementKey() string {
	var out []string
	for name, c := range j.Course {
		out = append(out, fmt.Sprint(name, c.Real, c.Picket, c.Settled, c.Told))
	}
	slices.Sort(out)
	return fmt.Sprintf("%q", out)
}

// Conditions are the anomalies and differences of now.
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

// Unsettled reports whether the next look is wanted soon.
func (j *Judge) Unsettled() bool {
	for _, c := range j.Course {
		if c.Open != nil || c.Nowhere.Looks > 0 || c.Twice.Looks > 0 {
			return true
		}
	}
	return false
}

// formatMS is a time for people, in tenths of a second.
func formatMS(ms int64) string {
	return (time.Duration(ms) * time.Millisecond).Round(100 * time.Millisecond).String()
}

// joinNames lists nodes in a sentence.
func joinNames(list []ids.Node) string {
	out := make([]string, len(list))
	for i, n := range list {
		out[i] = string(n)
	}
	if n := len(out); n > 1 {
		return strings.Join(out[:n-1], ", ") + " and " + out[n-1]
	}
	return strings.Join(out, "")
}
