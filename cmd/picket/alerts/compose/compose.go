// Package compose decides what operators are told, and when. What happens within a few seconds is one message. What
// comes and goes is told once, and its end as well. It is a pure function of what a leader sees at each look.
package compose

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/status/headline"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

const (
	// settleTime is how long a message waits after the newest item, and maxBatchDelay how long after the first: so a fence
	// and the takeover after it are one message.
	settleTime    = 4 * time.Second
	maxBatchDelay = 20 * time.Second
	// resolveDelay is how long something has to be gone before its end is told. Each time that it has come within a day
	// makes that repeatFactor times as long, up to maxResolveDelay: a link that comes and goes is told three times, and
	// then summed up.
	resolveDelay    = 30 * time.Second
	repeatFactor    = 4
	maxResolveDelay = 2 * time.Hour
)

// Snapshot is what a leader sees at one moment.
type Snapshot struct {
	// Now is a clock that only runs forwards.
	Now time.Duration
	// Wrong is what is wrong now, the most damaging first.
	Wrong []state.AlertItem
	// For is how long services have been down, by the text that says so.
	For map[string]time.Duration
	// Happened is what has happened and is over, of the log's entries after those that were told, up to Upto.
	Happened []state.AlertItem
	Upto     uint64
	// FailedOver lists the groups in Happened that moved to another node, as opposed to restarting in place.
	FailedOver []ids.Group
	// Moving says that a fence or a takeover is under way. The message waits for its end.
	Moving bool
}

// Composer remembers what one leader saw. The zero value has seen nothing.
type Composer struct {
	topics        map[string]*topicState
	resolvedSince map[string]time.Duration // what was told and is over -> since when this leader knows
	batchStart    time.Duration            // when the first of what is to be told came; meaningful while fresh > 0
	batchGrewAt   time.Duration            // when the newest of it came
	batchSize     int                      // how much it was at the last look
	startedAt     time.Duration            // of the first look
	started       bool
	nodeLostAt    map[string]time.Duration // by node: when it was last seen to be gone
	deferred      int                      // what had no room in the message of the last look
	overflowed    bool                     // the last message had no room for all: the next one goes on with it
}

// topicState is how long and how often something was wrong.
type topicState struct {
	lastSeen    time.Duration // when it was seen last
	duration    time.Duration // how long it had lasted then; 0 where that is not known
	active      bool
	occurrences int  // how often it has come since it was told
	reported    bool // by this leader: the log remembers a number of them only
	// resolvedEarly says that a late message has told its end, which the log does not have.
	resolvedEarly bool
	// recovery is how the service runs again that was down; nil until it does.
	recovery *state.AlertItem
}

// Next takes in a snapshot, and returns a message if it is time for one. s is the state of the log.
func (c *Composer) Next(s *state.State, snap Snapshot) (state.Alert, bool) {
	problems := c.dropLostNodeDeviceFailures(s, snap.Now, keyProblems(s, snap.Wrong))
	c.observe(s, snap, problems)
	if len(s.Config.Alerts) == 0 || s.Alerts.Full() {
		c.batchSize = 0
		return state.Alert{}, false
	}
	cmd := state.Alert{After: s.Alerts.LastMessageID(), Told: max(snap.Upto, s.Alerts.Told), Forget: c.expiredTopics(s, snap.Now)}
	happened := c.eventsToReport(s, snap)
	cmd.Items = slices.Clone(happened[:min(len(happened), state.MaxAlertItems)])
	cmd.More = len(happened) - len(cmd.Items)
	deferred := c.addNewProblems(s, snap, problems, &cmd)
	if !c.isBatchDue(snap, len(cmd.Items)+deferred) && len(cmd.Items) > 0 {
		return state.Alert{}, false
	}
	slices.SortStableFunc(cmd.Items, func(a, b state.AlertItem) int { return priority(b) - priority(a) })
	if c.overflowed && cmd.Thread == 0 && len(cmd.Begun) > 0 {
		cmd.Thread = s.Alerts.Messages[len(s.Alerts.Messages)-1].Thread
	}
	if c.deferred = deferred; len(cmd.Begun) == 0 {
		c.addResolutions(s, snap, &cmd)
	}
	cmd.Well = len(problems) == 0 && !slices.ContainsFunc(s.Alerts.Topics, func(t state.AlertTopic) bool {
		return t.Thread != 0 && !slices.Contains(cmd.Over, t.Key)
	})
	return cmd, len(cmd.Items) > 0
}

// addNewProblems adds to a message what is wrong and was not told, or has got worse. rest is how much has no room in it, and
// comes with the next one.
func (c *Composer) addNewProblems(s *state.State, snap Snapshot, problems []keyedItem, cmd *state.Alert) (deferred int) {
	for _, k := range problems {
		t := s.Alerts.Topic(k.key)
		if slices.Contains(cmd.Forget, k.key) {
			t = nil
		}
		open := t != nil && t.Thread != 0
		if !isWantedByAnyTarget(s, k.item) || open && !t.Stale && !hasEscalated(k.item, t.Item) && !c.topics[k.key].resolvedEarly || t == nil && c.topics[k.key].reported {
			continue
		}
		i := k.item
		if i.Text = reason.WithDuration(i.Text, snap.For[i.Text]); !open && t != nil {
			i.Text += fmt.Sprintf(" (%d times within a day)", t.Times+1)
		}
		items := mergeItem(slices.Clone(cmd.Items), i)
		if len(items) > state.MaxAlertItems {
			deferred++
			continue
		}
		cmd.Items, cmd.Begun = items, append(cmd.Begun, state.OpenAlertTopic{Key: k.key, Item: k.topicItem()})
		if open {
			cmd.Thread = t.Thread
		}
	}
	return deferred
}

// hasEscalated reports whether something that was told has to be told again: it is more severe, or somebody must act on a
// service that picket was at.
func hasEscalated(current, reported state.AlertItem) bool {
	return current.Severity > reported.Severity ||
		current.Kind == state.AlertDown && current.Severity == reported.Severity && urgency(current) == control.ActNow && urgency(reported) == control.ActWait
}

// MarkCommitted has to be called when the log has taken a message.
func (c *Composer) MarkCommitted(cmd state.Alert) {
	c.overflowed = c.deferred > 0
	for _, b := range cmd.Begun {
		if x := c.topics[b.Key]; x != nil {
			x.occurrences, x.reported, x.resolvedEarly = 1, true, false
		}
	}
}

// deviceFailureGracePeriod is how long after a node is back its fence device may still be known as failed: until its next check.
const deviceFailureGracePeriod = 2 * time.Minute

// dropLostNodeDeviceFailures leaves out that the fence device of a node that is gone does not answer: both have lost their power.
// One that was told before stays.
func (c *Composer) dropLostNodeDeviceFailures(s *state.State, at time.Duration, problems []keyedItem) []keyedItem {
	if c.nodeLostAt == nil {
		c.nodeLostAt = map[string]time.Duration{}
	}
	for _, k := range problems {
		if hasNodeLossCode(k.item) && k.item.Kind == state.AlertProblem && isWantedByAnyTarget(s, k.item) {
			c.nodeLostAt[k.item.Subject] = at
		}
	}
	maps.DeleteFunc(c.nodeLostAt, func(_ string, gone time.Duration) bool { return at-gone > deviceFailureGracePeriod })
	return slices.DeleteFunc(problems, func(k keyedItem) bool {
		_, gone := c.nodeLostAt[k.item.Subject]
		t := s.Alerts.Topic(k.key)
		return gone && k.item.Code == reason.FenceDeviceFailed && (t == nil || t.Thread == 0)
	})
}

// mergeItem adds an item, or its groups to one with the same text: several services that are down for one cause are one
// sentence.
func mergeItem(list []state.AlertItem, i state.AlertItem) []state.AlertItem {
	at := slices.IndexFunc(list, func(o state.AlertItem) bool { return o.Kind == i.Kind && o.Subject == i.Subject && o.Text == i.Text })
	if at < 0 {
		return append(list, i)
	}
	for _, g := range i.Groups {
		if !slices.Contains(list[at].Groups, g) {
			list[at].Groups = append(slices.Clip(list[at].Groups), g)
		}
	}
	return list
}

// priority puts what is most severe first, and of that what lasts before what is over: it is the cause, and has the remedy.
func priority(i state.AlertItem) int {
	r := 4 * int(i.Severity)
	switch i.Kind {
	case state.AlertDown:
		r += 3
	case state.AlertProblem:
		r += 2
	case state.AlertService:
		r++
	}
	return r
}

// isBatchDue reports whether what is to be told has waited long enough; n is how much it is.
func (c *Composer) isBatchDue(snap Snapshot, n int) bool {
	if n == 0 {
		c.batchSize = 0
		return false
	}
	if c.batchSize == 0 {
		c.batchStart = snap.Now
	}
	if n > c.batchSize {
		c.batchGrewAt = snap.Now
	}
	c.batchSize = n
	return snap.Now-c.batchGrewAt >= settleTime && !snap.Moving || snap.Now-c.batchStart >= maxBatchDelay
}

// observe takes in what is wrong now.
func (c *Composer) observe(s *state.State, snap Snapshot, problems []keyedItem) {
	if !c.started {
		c.started, c.startedAt, c.topics = true, snap.Now, map[string]*topicState{}
	}
	active := map[string]bool{}
	for _, k := range problems {
		x := c.topics[k.key]
		if x == nil {
			x = &topicState{}
			c.topics[k.key] = x
		}
		if !x.active {
			x.occurrences, x.recovery = x.occurrences+1, nil
		}
		x.lastSeen, x.duration, x.active, active[k.key] = snap.Now, snap.For[k.item.Text], true, true
	}
	maps.DeleteFunc(c.topics, func(key string, x *topicState) bool {
		x.active = active[key]
		t := s.Alerts.Topic(key)
		return !x.active && (t == nil || t.Thread == 0)
	})
}

// expiredTopics lists the topics that have been over for so long that they would be new if they came again.
func (c *Composer) expiredTopics(s *state.State, at time.Duration) []string {
	var out []string
	previous := c.resolvedSince
	c.resolvedSince = map[string]time.Duration{}
	for _, t := range s.Alerts.Topics {
		if t.Thread != 0 {
			continue
		}
		since, known := previous[t.Key]
		if !known {
			since = at
		}
		if c.resolvedSince[t.Key] = since; at-since > state.AlertTopicRetention && s.FormatEnabled(8) {
			out = append(out, t.Key)
		}
	}
	return out
}

// ResolveStaleItems marks what is over by now in a message that is sent late. If that comes back before its end is in the log, it is
// told again.
func (c *Composer) ResolveStaleItems(s *state.State, l *Notification) {
	l.ResolveItems(s, func(_ int, i state.AlertItem) bool {
		if slices.ContainsFunc(topicKeys(s, i), func(k string) bool { return c.topics[k] != nil && c.topics[k].active }) {
			return false
		}
		for _, k := range topicKeys(s, i) {
			if x := c.topics[k]; x != nil && (l.target == nil || !l.target.KeepsIncidents()) {
				x.resolvedEarly = true
			}
		}
		return true
	})
}

// ResolveItems makes ends of those items of a letter that last and are over.
func (l *Notification) ResolveItems(s *state.State, isResolved func(n int, i state.AlertItem) bool) {
	l.Severity = reason.Info
	for n, i := range l.Items {
		if isOngoing(i) && isResolved(n, i) {
			l.Items[n] = resolvedItem(s, i)
		}
		l.raiseSeverity(l.Items[n])
	}
}

func isWantedByAnyTarget(s *state.State, i state.AlertItem) bool {
	return slices.ContainsFunc(s.Config.Alerts, func(t state.AlertTarget) bool { return t.Wants(i) })
}

// keyedItem is an item with the key of its topic.
type keyedItem struct {
	key  string
	item state.AlertItem
}

// topicItem is the item for the log. Services that are down for one cause share an item, and each has a topic of its
// own.
func (k keyedItem) topicItem() state.AlertItem {
	i := k.item
	if g, ok := strings.CutPrefix(k.key, downKeyPrefix); ok {
		i.Groups = []ids.Group{ids.Group(g)}
	}
	return i
}

// downKeyPrefix begins the keys of services that are down.
const downKeyPrefix = "down "

// keyProblems gives items their keys, and keeps the most severe of each key.
func keyProblems(s *state.State, list []state.AlertItem) []keyedItem {
	var out []keyedItem
	for _, i := range list {
		if i.Severity < reason.Warning || i.Kind != state.AlertDown && slices.Contains(headline.Ordered, i.Code) {
			continue
		}
		for _, key := range topicKeys(s, i) {
			at := slices.IndexFunc(out, func(o keyedItem) bool { return o.key == key })
			switch {
			case at < 0:
				out = append(out, keyedItem{key, i})
			case out[at].item.Severity < i.Severity:
				out[at].item = i
			}
		}
	}
	return out
}

// nodeLossCodes are the codes of a node on its way from lost to fenced and back. They are one topic.
var nodeLossCodes = []reason.Code{
	reason.NodeLost,
	reason.NodeFenced,
	reason.NodeFencing,
	reason.NodeLeft,
	reason.NodeLeftOff,
	reason.NodeNotUp,
	reason.NodeRejoining,
	reason.CleanupBlocksRejoin,
	reason.NodeSlept,
	reason.MemorySetBack,
	reason.VoterDown,
	reason.LostSilent,
	reason.LostDaemon,
	reason.LostLease,
	reason.DaemonFails,
	reason.WaitsForFence,
	reason.WaitsForWatchdog,
	reason.WaitsForAgreement,
	reason.WaitsForHandsOff,
	reason.OwnerUnreached,
	reason.FenceUnproven,
	reason.FenceNoExecutor,
	reason.RebootUnproven,
	reason.NodeConfirmed,
	reason.LogUnreached,
	reason.LogStands,
}

func hasNodeLossCode(i state.AlertItem) bool { return slices.Contains(nodeLossCodes, i.Code) }

// IsAboutLostNode reports whether an item tells of a node on its way from lost to fenced and back.
func IsAboutLostNode(s *state.State, i state.AlertItem) bool {
	return hasNodeLossCode(i) && s.Node(ids.Node(i.Subject)) != nil
}

// isAboutReplica reports whether an item tells of a copy that cannot take over. One that fails and then catches up is one topic.
func isAboutReplica(i state.AlertItem) bool {
	return i.Code == reason.CopyFailed || i.Code == reason.CopyBehind || i.Code == reason.CopyFirst
}

// IsOpen reports whether the topic of an item was told, and its end was not.
func IsOpen(s *state.State, i state.AlertItem) bool {
	return slices.ContainsFunc(topicKeys(s, i), func(key string) bool {
		t := s.Alerts.Topic(key)
		return t != nil && t.Thread != 0
	})
}

// topicKeys are the topics of an item. They stay the same while its stage and its figures change: one for each service that
// is down, or else one for its subject.
func topicKeys(s *state.State, i state.AlertItem) (out []string) {
	switch {
	case i.Kind == state.AlertDown:
		for _, g := range i.Groups {
			out = append(out, downKeyPrefix+string(g))
		}
		return out
	case IsAboutLostNode(s, i):
		return []string{"node " + i.Subject}
	case isAboutReplica(i):
		return []string{"copies " + i.Subject}
	case strings.HasPrefix(string(i.Code), "LINK_") || i.Code == reason.NICDeaf:
		return []string{"link " + i.Subject}
	}
	return []string{string(i.Code) + " " + state.RedactTargets(i.Subject)}
}
