// Package compose decides which alerts operators receive and when, and formats their text. It batches what
// happens within a few seconds into one message, and reports an intermittent problem and its resolution once
// rather than at every change. Its output depends only on the snapshots that the leader passes to it and on the
// replicated state.
//
// A topic identifies one ongoing problem, such as a group that is down. A thread is the series of messages that
// starts with the first report of some topics and ends with their resolution.
package compose

import (
	"maps"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

const (
	// settleTime is how long a message waits after its newest item, and maxBatchDelay is the longest that it
	// waits after its first item. The delay puts a fence and the failover that follows it into one message.
	settleTime    = 4 * time.Second
	maxBatchDelay = 20 * time.Second
	// resolveDelay is how long a problem must be absent before its resolution is reported. Each recurrence
	// within a day multiplies the delay by repeatFactor, up to maxResolveDelay. A flapping link is therefore
	// reported about three times and then summarized.
	resolveDelay    = 30 * time.Second
	repeatFactor    = 4
	maxResolveDelay = 2 * time.Hour
)

// Snapshot is the leader's observation of the cluster at one moment.
type Snapshot struct {
	// Now is the time on a monotonic clock.
	Now time.Duration
	// Wrong lists the current problems, most severe first.
	Wrong []state.AlertItem
	// PageAfter gives the duration from which the outage of a group is critical, if it is not critical at once.
	PageAfter map[ids.Group]time.Duration
	// Happened lists the completed events, such as fences and recoveries, from the log entries that no message
	// has covered yet, up to the index Upto.
	Happened []state.AlertItem
	Upto     uint64
	// FailedOver lists the groups in Happened that moved to another node, as opposed to restarting in place.
	FailedOver []ids.Group
	// Moving is set while a fence or a failover is in progress. A message waits for it to finish, for at most
	// maxBatchDelay.
	Moving bool
}

// Composer turns the successive snapshots of one leader into alerts. The zero value is ready to use.
type Composer struct {
	topics        map[string]*topicState
	resolvedSince map[string]time.Duration // by topic key: since when this leader has known the topic to be resolved
	batchStart    time.Duration            // when the first pending item appeared; valid while batchSize > 0
	batchGrewAt   time.Duration            // when the newest pending item appeared
	batchSize     int                      // the number of pending items in the last snapshot
	startedAt     time.Duration            // the time of the first snapshot
	started       bool
	nodeLostAt    map[string]time.Duration    // by node: when it was last seen to be lost
	downSince     map[ids.Group]time.Duration // since when this leader has seen each current outage
	deferred      int                         // the number of problems that did not fit in the last composed message
	overflowed    bool                        // the last committed message was full, so the next one continues its thread
}

// topicState is what this leader has observed of one topic.
type topicState struct {
	lastSeen time.Duration // when the problem was last present
	duration time.Duration // how long it had lasted by then; 0 if unknown
	// it is present in the latest snapshot
	active      bool
	occurrences int // how often it has occurred, counting from its last report
	// item is the latest observation. reportedItem is this leader's last report, or nil; the log stores only a limited
	// number of topics.
	item         state.AlertItem
	reportedItem *state.AlertItem
	// hasRecurred is set if the problem has ended and returned since its last report, most recently at activeSince.
	hasRecurred bool
	activeSince time.Duration
	wasUrgent   bool   // it has needed an operator since then, perhaps only between two attempts to start
	cause       string // see causeOf
	causeSince  time.Duration
	// reportedRecurrences counts the recurrences that this leader has reported while the topic was open.
	reportedRecurrences int
	// resolvedEarly is set if a late message has reported the problem as resolved, although the log has no such
	// resolution.
	resolvedEarly bool
	// recovery is the item that describes how the group recovered from this outage, or nil until it has.
	recovery *state.AlertItem
	// recoveryKeys identifies the causes of the recoveries that the report of the outage, or a later message, has covered.
	recoveryKeys []string
}

// NextAlert processes a snapshot and returns an alert if one is due. s is the current replicated state. The caller
// must call MarkCommitted once the alert is in the Raft log.
func (c *Composer) NextAlert(s *state.State, snap Snapshot) (state.Alert, bool) {
	items := c.keepRepeatedFailures(s, c.promoteLastingOutages(snap))
	problems := c.dropLostNodeDeviceFailures(s, snap.Now, assignTopicKeys(s, items))
	c.updateTopicStates(s, snap, problems)
	if len(s.Config.Alerts) == 0 || s.Alerts.IsFullOfPending() {
		c.batchSize = 0
		return state.Alert{}, false
	}
	cmd := state.Alert{After: s.Alerts.LastMessageID(), Told: max(snap.Upto, s.Alerts.Told), Forget: c.expiredTopics(s, snap.Now)}
	happened := c.eventsToReport(s, snap)
	cmd.Items = slices.Clone(happened[:min(len(happened), state.MaxAlertItems)])
	cmd.More = len(happened) - len(cmd.Items)
	deferred := c.addNewProblems(s, snap, problems, &cmd)
	if slices.ContainsFunc(cmd.Items, func(i state.AlertItem) bool { return isUrgentItem(i) && durationOf(i) >= maxBatchDelay }) {
		snap.Moving = false // Otherwise, each new leader would wait for the same fence again.
	}
	if !c.trackBatchAndCheckDue(snap, len(cmd.Items)+deferred) && len(cmd.Items) > 0 {
		return state.Alert{}, false
	}
	slices.SortStableFunc(cmd.Items, func(a, b state.AlertItem) int { return priority(b) - priority(a) })
	if c.overflowed && cmd.Thread == 0 && len(cmd.Begun) > 0 {
		cmd.Thread = s.Alerts.Messages[len(s.Alerts.Messages)-1].Thread
	}
	if c.deferred = deferred; len(cmd.Begun) == 0 {
		c.addResolutions(s, snap, &cmd)
	}
	cmd.Well = !c.Health().HasProblems && !slices.ContainsFunc(s.Alerts.Topics, func(t state.AlertTopic) bool {
		return t.Thread != 0 && !slices.Contains(cmd.Over, t.Key)
	})
	fitToLimits(&cmd)
	return cmd, len(cmd.Items) > 0
}

// addNewProblems adds to cmd the problems that have not been reported yet or have escalated. It returns the
// number of problems that did not fit and are left for the next message.
func (c *Composer) addNewProblems(s *state.State, snap Snapshot, problems []keyedItem, cmd *state.Alert) (deferred int) {
	for _, k := range problems {
		t := s.Alerts.Topic(k.key)
		if slices.Contains(cmd.Forget, k.key) {
			t = nil
		}
		x, open := c.topics[k.key], t != nil && t.Thread != 0
		if open && x.interruptsPagedOutage(t.Item) {
			k.item.Severity, x.item.Severity = reason.Critical, reason.Critical
		}
		isNews := true
		if open {
			isNews = x.isNews(t.Item, snap.Now)
		} else if t == nil && x.reportedItem != nil {
			isNews = x.isNews(*x.reportedItem, snap.Now)
		}
		mustRepeat := open && (t.Stale || x.resolvedEarly)
		if !isWantedByAnyTarget(s, k.item) || !isNews && !mustRepeat {
			continue
		}
		i, stored := k.item, k.topicItem()
		if !open && t != nil {
			i = withNote(i, k.describeCount(s, t.Times+1))
		}
		items := mergeItem(slices.Clone(cmd.Items), i)
		if len(items) > state.MaxAlertItems {
			deferred++
			continue
		}
		if open {
			cmd.Thread = t.Thread
			stored = withEarlierCauses(stored, t.Item)
		}
		cmd.Items, cmd.Begun = items, append(cmd.Begun, state.OpenAlertTopic{Key: k.key, Item: stored})
		cmd.NewIncident = cmd.NewIncident || isNews && i.Severity == reason.Critical && (open || !c.overflowed)
	}
	return deferred
}

// MarkCommitted records that the Raft log has accepted cmd, which Next returned.
func (c *Composer) MarkCommitted(cmd state.Alert) {
	c.overflowed = c.deferred > 0
	for _, i := range cmd.Items {
		for _, g := range i.Groups {
			if x := c.topics[downKeyPrefix+string(g)]; x != nil && i.Kind == state.AlertService {
				x.recoveryKeys = append(x.recoveryKeys, partsOf(i).MergeKey)
			}
		}
	}
	for _, b := range cmd.Begun {
		if x := c.topics[b.Key]; x != nil {
			reported := x.item
			if x.reportedItem != nil {
				reported = withEarlierCauses(reported, *x.reportedItem)
				if x.hasRecurred {
					x.reportedRecurrences++
				}
			}
			x.occurrences, x.reportedItem, x.resolvedEarly, x.hasRecurred, x.recoveryKeys = 1, &reported, false, false, nil
		}
	}
}

// deviceFailureGracePeriod is how long after a node's return its fence device may still be listed as failed,
// because the next check has not run yet.
const deviceFailureGracePeriod = 2 * time.Minute

// dropLostNodeDeviceFailures removes from problems the fence device failures of nodes that are lost or have
// just returned, because the node and its device have presumably lost power together. A failure that was
// reported earlier is kept.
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

// mergeItem appends i to list, or adds its groups to an existing item about the same problem, so that groups that
// are down for the same reason share one sentence.
func mergeItem(list []state.AlertItem, i state.AlertItem) []state.AlertItem {
	at := slices.IndexFunc(list, func(o state.AlertItem) bool { return o.Subject == i.Subject && canMerge(o, i) })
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

// canMerge reports whether two items say the same, apart from their subjects.
func canMerge(a, b state.AlertItem) bool {
	return a.Kind == b.Kind && a.Code == b.Code && partsOf(a).MergeKey != "" && partsOf(a).MergeKey == partsOf(b).MergeKey
}

// priority returns the sort rank of an item, where higher comes first. Items are ordered by severity. Among
// equally severe items, ongoing problems precede completed events, because they are the cause and carry the
// remedy.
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

// trackBatchAndCheckDue records that n items are pending and reports whether they have waited long enough to be sent.
func (c *Composer) trackBatchAndCheckDue(snap Snapshot, n int) bool {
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

// updateTopicStates updates the topic states from the current problems.
func (c *Composer) updateTopicStates(s *state.State, snap Snapshot, problems []keyedItem) {
	if !c.started {
		c.started, c.startedAt, c.topics = true, snap.Now, map[string]*topicState{}
	}
	active := map[string]bool{}
	for _, k := range problems {
		x := c.topics[k.key]
		if x == nil {
			t, watched := s.Alerts.Topic(k.key), snap.Now-c.startedAt
			x = &topicState{lastSeen: snap.Now, activeSince: snap.Now, hasRecurred: mayHaveRecurred(t, watched)}
			if t != nil && t.Thread != 0 && t.Item.Kind == state.AlertDown && watched >= newCauseDelay {
				x.occurrences = 1 // The reported outage had ended before this leader could see it.
			}
			c.topics[k.key] = x
		}
		x.observe(k.item, snap)
		active[k.key] = true
	}
	maps.DeleteFunc(c.topics, func(key string, x *topicState) bool {
		x.active = active[key]
		t := s.Alerts.Topic(key)
		return !x.active && (t == nil || t.Thread == 0)
	})
}

// expiredTopics returns the keys of the topics that have been resolved for so long that a recurrence counts as
// a new problem.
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
		c.resolvedSince[t.Key] = since
		if at-since > state.AlertTopicRetention {
			out = append(out, t.Key)
		}
	}
	return out
}

// ResolveStaleItems updates a notification that is being sent late, by turning the problems that are no longer
// present into resolutions. If such a problem returns before its resolution is in the Raft log, it is reported
// again.
func (c *Composer) ResolveStaleItems(s *state.State, l *Notification) {
	l.ResolveItems(s, func(_ int, i state.AlertItem) bool {
		if slices.ContainsFunc(topicKeys(s, i), func(k string) bool { return c.topics[k] != nil && c.topics[k].active }) {
			return false
		}
		for _, k := range topicKeys(s, i) {
			if x := c.topics[k]; x != nil && (l.target == nil || !l.target.TracksOpenIncidents()) {
				x.resolvedEarly = true
			}
		}
		return true
	})
}

// ResolveItems turns the ongoing problems for which isResolved is true into resolutions, and recomputes the
// notification's severity. n is the index of item i in l.Items.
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
