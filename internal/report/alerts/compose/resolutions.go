package compose

import (
	"fmt"
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/report/headline"
)

// eventsToReport returns the completed events that some target wants. The recovery of a group whose outage has
// been reported is not a separate alert; it is saved for the resolution of that outage. While that resolution is held
// back, the same applies to later recoveries, unless they have another cause.
func (c *Composer) eventsToReport(s *state.State, snap Snapshot) (out []state.AlertItem) {
	for _, i := range snap.Happened {
		resolvesOutage := i.Kind == state.AlertService
		for _, g := range i.Groups {
			t, x := s.Alerts.Topic(downKeyPrefix+string(g)), c.topics[downKeyPrefix+string(g)]
			if i.Kind != state.AlertService || t == nil || t.Thread == 0 || x == nil || !x.active && !x.claimRecovery(i) {
				resolvesOutage = false
			} else if !x.active && !x.hasLongerRecovery(i) {
				x.recovery = &i
			}
		}
		if !resolvesOutage && !isRepeatedRestart(s, i, snap.FailedOver) && isWantedByAnyTarget(s, i) {
			out = append(out, i)
		}
	}
	return out
}

// claimRecovery reports whether recovery i ends the reported outage, or the repetition of a reported failure.
func (x *topicState) claimRecovery(i state.AlertItem) bool {
	key := partsOf(i).MergeKey
	if len(x.recoveryKeys) == 0 && x.occurrences == 1 {
		x.recoveryKeys = []string{key}
	}
	return slices.Contains(x.recoveryKeys, key)
}

// hasLongerRecovery reports whether an outage that this leader saw as one had an earlier, longer part than recovery i describes.
func (x *topicState) hasLongerRecovery(i state.AlertItem) bool {
	return x.occurrences == 1 && x.recovery != nil && downtimeOf(*x.recovery).DownMS > downtimeOf(i).DownMS
}

// isRepeatedRestart reports whether an item is merely another restart in place of groups that have already been
// reported as failing repeatedly.
func isRepeatedRestart(s *state.State, i state.AlertItem, failedOver []ids.Group) bool {
	return i.Kind == state.AlertService && !slices.ContainsFunc(i.Groups, func(g ids.Group) bool {
		t := s.Alerts.Topic(string(reason.RestartedHere) + " " + string(g))
		return t == nil || t.Thread == 0 || slices.Contains(failedOver, g)
	})
}

// isResolved reports whether a topic has been absent for long enough to report its resolution. The wait is
// shorter for a group that is running again. While a group is down, none of its topics is resolved.
func (c *Composer) isResolved(s *state.State, t state.AlertTopic, now time.Duration) bool {
	if slices.ContainsFunc(t.Item.Groups, c.hasOutage) || t.Item.Kind == state.AlertDown && slices.ContainsFunc(t.Item.Groups, c.isInDoubt) {
		return false
	}
	wait := resolveDelay
	if isGroupRunningAgain(s, t) {
		wait = settleTime
	}
	for range t.Times - 1 {
		wait = min(wait*repeatFactor, maxResolveDelay)
	}
	x := c.topics[t.Key]
	if x == nil { // A new leader may not have the nodes' reports yet.
		return now-c.startedAt >= max(wait, resolveDelay)
	}
	return !x.active && now-x.lastSeen >= wait
}

// addResolutions adds the resolved topics to cmd. A thread is resolved when all of its topics are, except that
// the recovery of its groups does not wait for the repair of the node. Each thread gets its own message, unless
// no problems remain at all.
func (c *Composer) addResolutions(s *state.State, snap Snapshot, cmd *state.Alert) {
	ongoing, stillDown := map[uint64]bool{}, map[uint64]bool{}
	for _, t := range s.Alerts.Topics {
		if t.Thread != 0 && !c.isResolved(s, t, snap.Now) {
			ongoing[t.Thread] = true
			if x := c.topics[t.Key]; t.Item.Kind == state.AlertDown && (x == nil || !x.active) {
				stillDown[t.Thread] = true // This outage is about to be resolved too, so wait for it.
			}
		}
	}
	var resolvedTopics []state.AlertTopic
	for _, t := range s.Alerts.Topics {
		if t.Thread != 0 && c.isResolved(s, t, snap.Now) && (!ongoing[t.Thread] || t.Item.Kind == state.AlertDown && !stillDown[t.Thread]) {
			resolvedTopics = append(resolvedTopics, t)
		}
	}
	slices.SortStableFunc(resolvedTopics, func(a, b state.AlertTopic) int { return int(a.Thread) - int(b.Thread) })
	outage := slices.IndexFunc(resolvedTopics, func(t state.AlertTopic) bool { return t.Item.Kind == state.AlertDown })
	if outage >= 0 && len(ongoing) > 0 { // The end of an outage goes first, together with the fence that ended it.
		cmd.Thread = resolvedTopics[outage].Thread
	}
	var resolutions []resolution
	for _, t := range resolvedTopics {
		if cmd.Thread == 0 {
			cmd.Thread = t.Thread
		}
		if t.Thread != cmd.Thread && len(ongoing) > 0 {
			continue
		}
		e := c.newResolution(s, t, snap.Now)
		at := slices.IndexFunc(resolutions, e.canMergeWith)
		if at < 0 && len(resolutions)+len(cmd.Items) >= state.MaxAlertItems {
			continue
		}
		if cmd.Over = append(cmd.Over, t.Key); at < 0 {
			resolutions = append(resolutions, e)
			continue
		}
		resolutions[at].item.Groups = append(slices.Clip(resolutions[at].item.Groups), e.item.Groups...)
		resolutions[at].duration = max(resolutions[at].duration, e.duration)
		resolutions[at].age = min(resolutions[at].age, e.age)
		resolutions[at].downtime.KeepLongerOutage(e.downtime)
	}
	slices.SortStableFunc(resolutions, func(a, b resolution) int { return int(b.item.Severity) - int(a.item.Severity) })
	for n, e := range resolutions {
		cmd.Items = slices.Insert(cmd.Items, n, e.toItem(s))
	}
}

// resolution is the end of one or more topics that were reported as one item.
type resolution struct {
	item        state.AlertItem   // as originally reported
	running     bool              // the item's groups are running again
	duration    time.Duration     // the duration that this leader last observed
	downtime    control.Happening // the downtime from the group's recovery item
	occurrences int
	age         time.Duration // the time since the problem ended, or 0 if that is unknown
}

func (c *Composer) newResolution(s *state.State, t state.AlertTopic, now time.Duration) resolution {
	e := resolution{item: t.Item, running: isGroupRunningAgain(s, t)}
	if x := c.topics[t.Key]; x != nil {
		e.duration, e.occurrences, e.age = x.duration, x.occurrences, now-x.lastSeen
		if x.recovery != nil {
			e.downtime = downtimeOf(*x.recovery)
		}
	}
	return e
}

// isGroupRunningAgain reports whether t is the outage of a group that is running according to the Raft log. The
// phase alone is not enough: a held group is still in the started phase, and stops being a trouble as soon as
// an operator orders it to stop.
func isGroupRunningAgain(s *state.State, t state.AlertTopic) bool {
	if t.Item.Kind != state.AlertDown || len(t.Item.Groups) != 1 {
		return false
	}
	g := s.Group(t.Item.Groups[0])
	return g != nil && g.Phase == state.PhaseStarted && !g.Stopped && !s.IsMarkedForFencing(g.Owner.Node, g.Owner.Boot)
}

func (e resolution) canMergeWith(o resolution) bool {
	isSameFault := e.item.Node != "" && o.item.Kind == e.item.Kind && o.item.Severity == e.item.Severity && causeOf(e.item) == causeOf(o.item)
	return e.item.Kind == state.AlertDown && (isSameFault && hasNodeLossCode(e.item) || canMerge(e.item, o.item)) && e.running == o.running
}

// toItem returns the item that reports the resolution. Its text starts with the current state.
func (e resolution) toItem(s *state.State) state.AlertItem {
	i := resolvedItem(s, e.item)
	if e.running {
		switch {
		case e.occurrences > 1: // The duration is that of the last outage, which may not have had the reported cause.
			e.downtime = control.Happening{}
		case e.downtime.DownMS == 0:
			e.downtime = control.Happening{DownMS: e.duration.Truncate(time.Second).Milliseconds()}
		}
		i = ResolvedAs(e.item, headline.RunAgain(i.Groups, headline.FormatDowntime(e.downtime)))
	}
	if e.occurrences > 1 && e.item.Kind == state.AlertDown {
		note := fmt.Sprintf("%d outages in all, from any cause", e.occurrences)
		if e.duration >= time.Second {
			note += ", the last of which lasted " + e.duration.Truncate(time.Second).String()
		}
		i = withNote(i, note)
	} else if e.occurrences > 1 {
		i = withNote(i, fmt.Sprintf("occurred %d times", e.occurrences))
	}
	if e.age > 2*resolveDelay { // A resolution that was held back must not read as the answer to a newer alert.
		when := fmt.Sprintf(" (the problem ended %s ago)", e.age.Round(time.Second))
		if e.item.Kind == state.AlertDown { // After an election, the latest outage may not be the reported one.
			when = fmt.Sprintf(" (no outage in the last %s)", e.age.Round(time.Second))
		}
		i.Text += when
		i.Parts.Heading += when
	}
	return i
}

// ResolvedAs returns the resolution of outage i. Its text is the sentence in now, followed by the reported cause.
func ResolvedAs(i state.AlertItem, now string) state.AlertItem {
	p := partsOf(i)
	causes := slices.DeleteFunc(append([]string{p.Cause}, p.Why...), func(text string) bool { return text == "" })
	if len(causes) == 0 {
		return asResolution(i, now, &state.AlertParts{Heading: now})
	}
	why := "the reported cause was: " + causes[0]
	return asResolution(i, now+"; "+why, &state.AlertParts{Heading: now, Why: []string{why}})
}

func asResolution(i state.AlertItem, text string, parts *state.AlertParts) state.AlertItem {
	i.Kind, i.Text, i.Action, i.Parts = state.AlertResolved, text, "", parts
	return i
}

// resolvedItem converts a problem to the item that reports its resolution.
func resolvedItem(s *state.State, i state.AlertItem) state.AlertItem {
	p := partsOf(i)
	switch n := s.Node(ids.Node(i.Subject)); {
	case i.Kind == state.AlertProblem && hasNodeLossCode(i) && n != nil && !n.Left && !s.IsMarkedForFencing(n.Name, n.Up.Boot):
		p.Heading = i.Subject + " is back online"
	case i.Kind == state.AlertProblem && isAboutUnreadyReplica(i) && areReplicasReady(s, s.Config.Group(ids.Group(i.Subject))):
		p.Heading = "all replicas of " + i.Subject + " are in sync again"
	case i.Kind == state.AlertDown: // The groups may have been stopped or removed.
		return ResolvedAs(i, "picket no longer reports an outage of "+headline.Names(i.Groups))
	default:
		p.Heading = `"` + p.Heading + `" no longer applies`
	}
	return asResolution(i, p.Heading, &state.AlertParts{Heading: p.Heading, MergeKey: p.MergeKey})
}

// areReplicasReady reports whether the replicas on every node of group g are ready to take over. The end of a
// replica problem does not imply that, because the problem also ends when its group is removed.
func areReplicasReady(s *state.State, g *state.GroupConfig) bool {
	return g != nil && !slices.ContainsFunc(g.Nodes, func(n ids.Node) bool {
		_, missing := s.OutOfSyncResource(g, n)
		return missing != nil || slices.ContainsFunc(g.Resources, func(r state.ResourceConfig) bool {
			c := s.LatestReplicaReport(r.ID, n)
			return r.Copies != "" && r.Copies != state.Followed && (c == nil || c.Is != state.CopyReady)
		})
	})
}
