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
	// settleTime is how long a message waits after the newest item, and maxGather how long after the first: so a fence
	// and the takeover after it are one message.
	settleTime = 4 * time.Second
	maxGather  = 20 * time.Second
	// overAfter is how long something has to be gone before its end is told. Each time that it has come within a day
	// makes that repeatFactor times as long, up to maxOverAfter: a link that comes and goes is told three times, and
	// then summed up.
	overAfter    = 30 * time.Second
	repeatFactor = 4
	maxOverAfter = 2 * time.Hour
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
	seen      map[string]*condition
	overSince map[string]time.Duration // what was told and is over -> since when this leader knows
	since     time.Duration            // when the first of what is to be told came; meaningful while fresh > 0
	last      time.Duration            // when the newest of it came
	fresh     int                      // how much it was at the last look
	began     time.Duration            // of the first look
	started   bool
	goneAt    map[string]time.Duration // by node: when it was last seen to be gone
	rest      int                      // what had no room in the message of the last look
	overflows bool                     // the last message had no room for all: the next one goes on with it
}

// condition is how long and how often something was wrong.
type condition struct {
	at     time.Duration // when it was seen last
	lasted time.Duration // how long it had lasted then; 0 where that is not known
	here   bool
	times  int  // how often it has come since it was told
	told   bool // by this leader: the log remembers a number of them only
	// calledOver says that a late message has told its end, which the log does not have.
	calledOver bool
	// back is how the service runs again that was down; nil until it does.
	back *state.AlertItem
}

// Next takes in a snapshot, and returns a message if it is time for one. s is the state of the log.
func (c *Composer) Next(s *state.State, l Snapshot) (state.Alert, bool) {
	now := c.withoutEchoes(s, l.Now, byKey(s, l.Wrong))
	c.see(s, l, now)
	if len(s.Config.Alerts) == 0 || s.Alerts.Full() {
		c.fresh = 0
		return state.Alert{}, false
	}
	cmd := state.Alert{After: s.Alerts.LastMessageID(), Told: max(l.Upto, s.Alerts.Told), Forget: c.forget(s, l.Now)}
	happened := c.news(s, l)
	cmd.Items = slices.Clone(happened[:min(len(happened), state.MaxAlertItems)])
	cmd.More = len(happened) - len(cmd.Items)
	rest := c.begin(s, l, now, &cmd)
	if !c.due(l, len(cmd.Items)+rest) && len(cmd.Items) > 0 {
		return state.Alert{}, false
	}
	slices.SortStableFunc(cmd.Items, func(a, b state.AlertItem) int { return priority(b) - priority(a) })
	if c.overflows && cmd.Thread == 0 && len(cmd.Begun) > 0 {
		cmd.Thread = s.Alerts.Messages[len(s.Alerts.Messages)-1].Thread
	}
	if c.rest = rest; len(cmd.Begun) == 0 {
		c.end(s, l, &cmd)
	}
	cmd.Well = len(now) == 0 && !slices.ContainsFunc(s.Alerts.Topics, func(t state.AlertTopic) bool {
		return t.Thread != 0 && !slices.Contains(cmd.Over, t.Key)
	})
	return cmd, len(cmd.Items) > 0
}

// begin adds to a message what is wrong and was not told, or has got worse. rest is how much has no room in it, and
// comes with the next one.
func (c *Composer) begin(s *state.State, l Snapshot, now []keyedItem, cmd *state.Alert) (rest int) {
	for _, k := range now {
		t := s.Alerts.Topic(k.key)
		if slices.Contains(cmd.Forget, k.key) {
			t = nil
		}
		open := t != nil && t.Thread != 0
		if !wanted(s, k.item) || open && !t.Stale && !worse(k.item, t.Item) && !c.seen[k.key].calledOver || t == nil && c.seen[k.key].told {
			continue
		}
		i := k.item
		if i.Text = reason.WithDuration(i.Text, l.For[i.Text]); !open && t != nil {
			i.Text += fmt.Sprintf(" (%d times within a day)", t.Times+1)
		}
		items := add(slices.Clone(cmd.Items), i)
		if len(items) > state.MaxAlertItems {
			rest++
			continue
		}
		cmd.Items, cmd.Begun = items, append(cmd.Begun, state.OpenAlertTopic{Key: k.key, Item: k.forTopic()})
		if open {
			cmd.Thread = t.Thread
		}
	}
	return rest
}

// worse reports whether something that was told has to be told again: it is more severe, or somebody must act on a
// service that picket was at.
func worse(now, told state.AlertItem) bool {
	return now.Severity > told.Severity ||
		now.Kind == state.AlertDown && now.Severity == told.Severity && act(now) == control.ActNow && act(told) == control.ActWait
}

// Told has to be called when the log has taken a message.
func (c *Composer) Told(cmd state.Alert) {
	c.overflows = c.rest > 0
	for _, b := range cmd.Begun {
		if x := c.seen[b.Key]; x != nil {
			x.times, x.told, x.calledOver = 1, true, false
		}
	}
}

// echoFor is how long after a node is back its fence device may still be known as failed: until its next check.
const echoFor = 2 * time.Minute

// withoutEchoes leaves out that the fence device of a node that is gone does not answer: both have lost their power.
// One that was told before stays.
func (c *Composer) withoutEchoes(s *state.State, at time.Duration, now []keyedItem) []keyedItem {
	if c.goneAt == nil {
		c.goneAt = map[string]time.Duration{}
	}
	for _, k := range now {
		if isNodeGone(k.item) && k.item.Kind == state.AlertProblem && wanted(s, k.item) {
			c.goneAt[k.item.Subject] = at
		}
	}
	maps.DeleteFunc(c.goneAt, func(_ string, gone time.Duration) bool { return at-gone > echoFor })
	return slices.DeleteFunc(now, func(k keyedItem) bool {
		_, gone := c.goneAt[k.item.Subject]
		t := s.Alerts.Topic(k.key)
		return gone && k.item.Code == reason.FenceDeviceFailed && (t == nil || t.Thread == 0)
	})
}

// add adds an item, or its groups to one with the same text: several services that are down for one cause are one
// sentence.
func add(list []state.AlertItem, i state.AlertItem) []state.AlertItem {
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

// due reports whether what is to be told has waited long enough; n is how much it is.
func (c *Composer) due(l Snapshot, n int) bool {
	if n == 0 {
		c.fresh = 0
		return false
	}
	if c.fresh == 0 {
		c.since = l.Now
	}
	if n > c.fresh {
		c.last = l.Now
	}
	c.fresh = n
	return l.Now-c.last >= settleTime && !l.Moving || l.Now-c.since >= maxGather
}

// see takes in what is wrong now.
func (c *Composer) see(s *state.State, l Snapshot, now []keyedItem) {
	if !c.started {
		c.started, c.began, c.seen = true, l.Now, map[string]*condition{}
	}
	here := map[string]bool{}
	for _, k := range now {
		x := c.seen[k.key]
		if x == nil {
			x = &condition{}
			c.seen[k.key] = x
		}
		if !x.here {
			x.times, x.back = x.times+1, nil
		}
		x.at, x.lasted, x.here, here[k.key] = l.Now, l.For[k.item.Text], true, true
	}
	maps.DeleteFunc(c.seen, func(key string, x *condition) bool {
		x.here = here[key]
		t := s.Alerts.Topic(key)
		return !x.here && (t == nil || t.Thread == 0)
	})
}

// forget lists the topics that have been over for so long that they would be new if they came again.
func (c *Composer) forget(s *state.State, at time.Duration) []string {
	var out []string
	was := c.overSince
	c.overSince = map[string]time.Duration{}
	for _, t := range s.Alerts.Topics {
		if t.Thread != 0 {
			continue
		}
		since, known := was[t.Key]
		if !known {
			since = at
		}
		if c.overSince[t.Key] = since; at-since > state.AlertTopicRetention && s.FormatEnabled(8) {
			out = append(out, t.Key)
		}
	}
	return out
}

// Correct marks what is over by now in a message that is sent late. If that comes back before its end is in the log, it is
// told again.
func (c *Composer) Correct(s *state.State, l *Letter) {
	l.End(s, func(_ int, i state.AlertItem) bool {
		if slices.ContainsFunc(keys(s, i), func(k string) bool { return c.seen[k] != nil && c.seen[k].here }) {
			return false
		}
		for _, k := range keys(s, i) {
			if x := c.seen[k]; x != nil && (l.target == nil || !l.target.KeepsIncidents()) {
				x.calledOver = true
			}
		}
		return true
	})
}

// End makes ends of those items of a letter that last and are over.
func (l *Letter) End(s *state.State, over func(n int, i state.AlertItem) bool) {
	l.Severity = reason.Info
	for n, i := range l.Items {
		if lasts(i) && over(n, i) {
			l.Items[n] = ended(s, i)
		}
		l.weigh(l.Items[n])
	}
}

func wanted(s *state.State, i state.AlertItem) bool {
	return slices.ContainsFunc(s.Config.Alerts, func(t state.AlertTarget) bool { return t.Wants(i) })
}

// keyedItem is an item with the key of its topic.
type keyedItem struct {
	key  string
	item state.AlertItem
}

// forTopic is the item for the log. Services that are down for one cause share an item, and each has a topic of its
// own.
func (k keyedItem) forTopic() state.AlertItem {
	i := k.item
	if g, ok := strings.CutPrefix(k.key, downKey); ok {
		i.Groups = []ids.Group{ids.Group(g)}
	}
	return i
}

// downKey begins the keys of services that are down.
const downKey = "down "

// byKey gives items their keys, and keeps the most severe of each key.
func byKey(s *state.State, list []state.AlertItem) []keyedItem {
	var out []keyedItem
	for _, i := range list {
		if i.Severity < reason.Warning || i.Kind != state.AlertDown && slices.Contains(headline.Ordered, i.Code) {
			continue
		}
		for _, key := range keys(s, i) {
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

// nodeGoneCodes are the codes of a node on its way from lost to fenced and back. They are one topic.
var nodeGoneCodes = []reason.Code{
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

func isNodeGone(i state.AlertItem) bool { return slices.Contains(nodeGoneCodes, i.Code) }

// IsOfLostNode reports whether an item tells of a node on its way from lost to fenced and back.
func IsOfLostNode(s *state.State, i state.AlertItem) bool {
	return isNodeGone(i) && s.Node(ids.Node(i.Subject)) != nil
}

// isOfCopy reports whether an item tells of a copy that cannot take over. One that fails and then catches up is one topic.
func isOfCopy(i state.AlertItem) bool {
	return i.Code == reason.CopyFailed || i.Code == reason.CopyBehind || i.Code == reason.CopyFirst
}

// IsOpen reports whether the topic of an item was told, and its end was not.
func IsOpen(s *state.State, i state.AlertItem) bool {
	return slices.ContainsFunc(keys(s, i), func(key string) bool {
		t := s.Alerts.Topic(key)
		return t != nil && t.Thread != 0
	})
}

// keys are the topics of an item. They stay the same while its stage and its figures change: one for each service that
// is down, or else one for its subject.
func keys(s *state.State, i state.AlertItem) (out []string) {
	switch {
	case i.Kind == state.AlertDown:
		for _, g := range i.Groups {
			out = append(out, downKey+string(g))
		}
		return out
	case IsOfLostNode(s, i):
		return []string{"node " + i.Subject}
	case isOfCopy(i):
		return []string{"copies " + i.Subject}
	case strings.HasPrefix(string(i.Code), "LINK_") || i.Code == reason.NICDeaf:
		return []string{"link " + i.Subject}
	}
	return []string{string(i.Code) + " " + state.RedactTargets(i.Subject)}
}
