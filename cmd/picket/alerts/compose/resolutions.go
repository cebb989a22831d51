package compose

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/status/headline"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// eventsToReport is what has happened and somebody wants to know. That a service runs again which was told to be down is no
// alarm: it is kept for the end of that.
func (c *Composer) eventsToReport(s *state.State, snap Snapshot) (out []state.AlertItem) {
	for _, i := range snap.Happened {
		resolvesOutage := i.Kind == state.AlertService
		for _, g := range i.Groups {
			t, x := s.Alerts.Topic(downKeyPrefix+string(g)), c.topics[downKeyPrefix+string(g)]
			if i.Kind != state.AlertService || t == nil || t.Thread == 0 || x == nil {
				resolvesOutage = false
			} else if !x.active {
				x.recovery = &i
			}
		}
		if !resolvesOutage && !isRepeatedRestart(s, i, snap.FailedOver) && isWantedByAnyTarget(s, i) {
			out = append(out, i)
		}
	}
	return out
}

// isRepeatedRestart reports whether an item is one more restart in place of a service of which it was told that it keeps failing.
func isRepeatedRestart(s *state.State, i state.AlertItem, failedOver []ids.Group) bool {
	return i.Kind == state.AlertService && !slices.ContainsFunc(i.Groups, func(g ids.Group) bool {
		t := s.Alerts.Topic(string(reason.RestartedHere) + " " + string(g))
		return t == nil || t.Thread == 0 || slices.Contains(failedOver, g)
	})
}

// isResolved reports whether a topic has not been seen for long enough. For a service that runs again that is
// shorter. Nothing else of a service is over while that is down.
func (c *Composer) isResolved(s *state.State, t state.AlertTopic, now time.Duration) bool {
	if t.Item.Kind != state.AlertDown && slices.ContainsFunc(t.Item.Groups, func(g ids.Group) bool {
		x := c.topics[downKeyPrefix+string(g)]
		return x != nil && x.active
	}) {
		return false
	}
	wait, at := resolveDelay, c.startedAt // what this leader has never seen it watches from its begin on
	x := c.topics[t.Key]
	if x != nil {
		if at = x.lastSeen; isGroupRunningAgain(s, t) {
			wait = settleTime
		}
	}
	for range t.Times - 1 {
		wait = min(wait*repeatFactor, maxResolveDelay)
	}
	return (x == nil || !x.active) && now-at >= wait
}

// addResolutions adds to a message what is over. A thread ends when all of it has; that its services run again does not wait for
// the node that is still to be mended. Unless nothing is left, each thread has a message of its own.
func (c *Composer) addResolutions(s *state.State, snap Snapshot, cmd *state.Alert) {
	ongoing, stillDown := map[uint64]bool{}, map[uint64]bool{}
	for _, t := range s.Alerts.Topics {
		if t.Thread != 0 && !c.isResolved(s, t, snap.Now) {
			ongoing[t.Thread] = true
			if x := c.topics[t.Key]; t.Item.Kind == state.AlertDown && (x == nil || !x.active) {
				stillDown[t.Thread] = true // it is about to end, too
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
	var resolutions []resolution
	for _, t := range resolvedTopics {
		if cmd.Thread == 0 {
			cmd.Thread = t.Thread
		}
		if t.Thread != cmd.Thread && len(ongoing) > 0 {
			break
		}
		e := c.newResolution(s, t)
		at := slices.IndexFunc(resolutions, e.canMergeWith)
		if at < 0 && len(resolutions)+len(cmd.Items) >= state.MaxAlertItems {
			continue
		}
		if cmd.Over = append(cmd.Over, t.Key); at < 0 {
			resolutions = append(resolutions, e)
			continue
		}
		resolutions[at].item.Groups = append(slices.Clip(resolutions[at].item.Groups), e.item.Groups...)
		if resolutions[at].duration = max(resolutions[at].duration, e.duration); parseMinDowntime(e.downtime) > parseMinDowntime(resolutions[at].downtime) {
			resolutions[at].downtime = e.downtime
		}
	}
	slices.SortStableFunc(resolutions, func(a, b resolution) int { return int(b.item.Severity) - int(a.item.Severity) })
	for n, e := range resolutions {
		cmd.Items = slices.Insert(cmd.Items, n, e.toItem(s))
	}
}

// resolution is the end of topics that were told as one.
type resolution struct {
	item        state.AlertItem // as it was told
	running     bool            // its services run
	duration    time.Duration   // as this leader saw it last
	downtime    string          // as the service's return says
	occurrences int
}

func (c *Composer) newResolution(s *state.State, t state.AlertTopic) resolution {
	e := resolution{item: t.Item, running: isGroupRunningAgain(s, t)}
	if x := c.topics[t.Key]; x != nil {
		if e.duration, e.occurrences = x.duration, x.occurrences; x.recovery != nil {
			_, e.downtime, _ = strings.Cut(x.recovery.Text, downtimeSeparator)
		}
	}
	return e
}

// isGroupRunningAgain reports whether a topic is of a service that was down, and runs by the log. A held group is started there,
// too, and is no trouble any more once an operator has it stopped.
func isGroupRunningAgain(s *state.State, t state.AlertTopic) bool {
	if t.Item.Kind != state.AlertDown || len(t.Item.Groups) != 1 {
		return false
	}
	g := s.Group(t.Item.Groups[0])
	return g != nil && g.Phase == state.PhaseStarted && !g.Stopped && !s.IsMarkedForFencing(g.Owner.Node, g.Owner.Boot)
}

func (e resolution) canMergeWith(o resolution) bool {
	return e.item.Kind == state.AlertDown && o.item.Kind == state.AlertDown && e.item.Text == o.item.Text && e.running == o.running
}

// toItem is the item that tells an ending. It begins with what is so now.
func (e resolution) toItem(s *state.State) state.AlertItem {
	i := resolvedItem(s, e.item)
	if !e.running {
		i.Text = reason.WithDuration(i.Text, e.duration)
	} else {
		if e.downtime == "" || e.occurrences > 1 {
			e.downtime = headline.FormatOutage(e.duration.Truncate(time.Second), 0)
		}
		i.Text = headline.RunAgain(i.Groups, e.downtime) + "; earlier, " + i.Text
	}
	if e.occurrences > 1 {
		i.Text += fmt.Sprintf(" (occurred %d times)", e.occurrences)
	}
	return i
}

// elapsedSuffixPattern matches how long something had lasted when it was told, which is not how long it lasted.
var elapsedSuffixPattern = regexp.MustCompile(` for (\d+[hms])+$`)

var pastTense = strings.NewReplacer(" is ", " was ", " are ", " were ", " has ", " had ", " have ", " had ",
	" does not ", " did not ", " do not ", " did not ", " cannot ", " could not ", " keeps ", " kept ",
	" comes and goes", " came and went", " waits for ", " waited for ")

// ToPastTense is a sentence whose claim is over.
func ToPastTense(text string) string {
	claim, cause, more := strings.Cut(text, ": ")
	if text = pastTense.Replace(elapsedSuffixPattern.ReplaceAllString(claim, "")); more {
		text += ": " + cause
	}
	return text
}

// resolvedItem is an item for the message that it is over.
func resolvedItem(s *state.State, i state.AlertItem) state.AlertItem {
	i.Text = ToPastTense(i.Text)
	if n := s.Node(ids.Node(i.Subject)); i.Kind == state.AlertProblem && hasNodeLossCode(i) && n != nil && !n.Left &&
		!s.IsMarkedForFencing(n.Name, n.Up.Boot) {
		i.Text = i.Subject + " is back online"
	}
	if i.Kind == state.AlertProblem && isAboutReplica(i) && areReplicasReady(s, s.Config.Group(ids.Group(i.Subject))) {
		i.Text = "all replicas of " + i.Subject + " are in sync again"
	}
	i.Kind, i.Action = state.AlertResolved, ""
	return i
}

// areReplicasReady reports whether every node of a group could serve it, as far as its copies go. The trouble of a copy is also
// over when its group is removed.
func areReplicasReady(s *state.State, g *state.GroupConfig) bool {
	return g != nil && !slices.ContainsFunc(g.Nodes, func(n ids.Node) bool {
		_, missing := s.MissingWrites(g, n)
		return missing != nil || slices.ContainsFunc(g.Resources, func(r state.ResourceConfig) bool {
			c := s.Copy(r.ID, n)
			return r.Copies != "" && r.Copies != state.Followed && (c == nil || c.Is != state.CopyReady)
		})
	})
}
