// Package compose decides what operators are told, and when. What happens within a few seconds is one message. What
// comes and goes is told once, and its end as well. It is a pure function of what a leader sees at each look.
package compose

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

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
}

// condition is how long and how often something was wrong.
type condition struct {
	at     time.Duration // when it was seen last
	lasted time.Duration // how long it had lasted then; 0 where that is not known
	here   bool
	times  int  // how often it has come since it was told
	told   bool // by this leader: the log remembers a number of them only
}

// Next takes in a snapshot, and returns a message if it is time for one. s is the state of the log.
func (c *Composer) Next(s *state.State, l Snapshot) (state.Alert, bool) {
	now := byKey(s, l.Wrong)
	c.see(s, l, now)
	if len(s.Config.Alerts) == 0 || s.Alerts.Full() {
		c.fresh = 0
		return state.Alert{}, false
	}
	cmd := state.Alert{After: s.Alerts.Last(), Told: max(l.Upto, s.Alerts.Told), Forget: c.forget(s, l.Now)}
	for _, i := range l.Happened {
		if wanted(s, i) {
			cmd.Items = append(cmd.Items, i)
		}
	}
	for _, k := range now {
		t := s.Alerts.Topic(k.key)
		if slices.Contains(cmd.Forget, k.key) {
			t = nil
		}
		open := t != nil && t.Thread != 0
		if !wanted(s, k.item) || open && !t.Stale && k.item.Severity <= t.Item.Severity ||
			t == nil && c.seen[k.key].told {
			continue
		}
		cmd.Begun = append(cmd.Begun, state.AlertBegun{Key: k.key, Item: k.forTopic()})
		k.item.Text = reason.Lasting(k.item.Text, l.For[k.item.Text])
		if open {
			cmd.Thread = t.Thread
		} else if t != nil {
			k.item.Text += fmt.Sprintf(" (time %d within a day)", t.Times+1)
		}
		cmd.Items = add(cmd.Items, k.item)
	}
	if !c.due(l, len(cmd.Items)) {
		if len(cmd.Items) > 0 {
			return state.Alert{}, false
		}
		return c.over(s, l, cmd, len(now) == 0)
	}
	slices.SortStableFunc(cmd.Items, func(a, b state.AlertItem) int { return priority(b) - priority(a) })
	cmd.Well = len(now) == 0 &&
		!slices.ContainsFunc(s.Alerts.Topics, func(t state.AlertTopic) bool { return t.Thread != 0 })
	return cmd, true
}

// Told has to be called when the log has taken a message.
func (c *Composer) Told(cmd state.Alert) {
	for _, b := range cmd.Begun {
		if x := c.seen[b.Key]; x != nil {
			x.times, x.told = 1, true
		}
	}
}

// add adds an item, or its groups to one with the same text: several services that are down for one cause are one
// sentence.
func add(list []state.AlertItem, i state.AlertItem) []state.AlertItem {
	at := slices.IndexFunc(list, func(o state.AlertItem) bool { return o.Kind == i.Kind && o.Text == i.Text })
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

// priority puts services that are down first, then what else is critical, then services that failed and run again.
func priority(i state.AlertItem) int {
	r := 4 * int(i.Severity)
	switch i.Kind {
	case state.AlertService:
		r += 2
	case state.AlertFence:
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
			x.times++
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
		if c.overSince[t.Key] = since; at-since > state.AlertMemory && s.Knows(8) {
			out = append(out, t.Key)
		}
	}
	return out
}

// over ends a thread of messages, when nothing that they told has been seen for long enough.
func (c *Composer) over(s *state.State, l Snapshot, cmd state.Alert, well bool) (state.Alert, bool) {
	threads := map[uint64]bool{}
	for _, t := range s.Alerts.Topics {
		if t.Thread == 0 {
			continue
		}
		wait, at := overAfter, c.began // what this leader has never seen it watches from its begin on
		for range t.Times - 1 {
			wait = min(wait*repeatFactor, maxOverAfter)
		}
		x := c.seen[t.Key]
		if x != nil {
			at = x.at
		}
		done, known := threads[t.Thread]
		threads[t.Thread] = (done || !known) && (x == nil || !x.here) && l.Now-at >= wait
	}
	lasted := map[string]time.Duration{} // by text
	for _, thread := range slices.Sorted(maps.Keys(threads)) {
		if !threads[thread] {
			well = false
			continue
		}
		if cmd.Thread != 0 && cmd.Thread != thread && !well {
			continue // the others have messages of their own
		}
		if cmd.Thread == 0 {
			cmd.Thread = thread
		}
		for _, t := range s.Alerts.Topics {
			if t.Thread == thread {
				cmd.Over = append(cmd.Over, t.Key)
				i := c.overItem(t)
				if x := c.seen[t.Key]; x != nil {
					lasted[i.Text] = max(lasted[i.Text], x.lasted)
				}
				cmd.Items = add(cmd.Items, i)
			}
		}
	}
	for i := range cmd.Items {
		cmd.Items[i].Text = reason.Lasting(cmd.Items[i].Text, lasted[cmd.Items[i].Text])
	}
	cmd.Well = well
	return cmd, len(cmd.Over) > 0
}

// inPastTense is an item for the message that it is over.
func inPastTense(i state.AlertItem) state.AlertItem {
	i.Kind, i.Action = state.AlertOver, ""
	i.Text = strings.Replace(strings.Replace(i.Text, " is ", " was ", 1), " are ", " were ", 1)
	return i
}

// Correct marks what is over by now in a message that is sent late.
func (c *Composer) Correct(s *state.State, l *Letter) {
	l.Severity = reason.Info
	for j, i := range l.Items {
		wrong := i.Kind == state.AlertDown || i.Kind == state.AlertWrong
		if wrong && !slices.ContainsFunc(keys(s, i), func(k string) bool { return c.seen[k] != nil && c.seen[k].here }) {
			l.Items[j] = inPastTense(i)
		}
		l.weigh(l.Items[j])
	}
}

// overItem tells the end of a topic.
func (c *Composer) overItem(t state.AlertTopic) state.AlertItem {
	i := inPastTense(t.Item)
	if x := c.seen[t.Key]; x != nil && x.times > 1 {
		i.Text += fmt.Sprintf(" (it came %d times)", x.times)
	}
	return i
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
		if i.Severity < reason.Warning || i.Kind != state.AlertDown && slices.Contains(operatorMade, i.Code) {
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

// operatorMade are conditions that an operator has asked for, so that nobody has to be told.
var operatorMade = []reason.Code{reason.NodeStandby, reason.NodeStandbyFor, reason.NodeMaintenance, reason.GroupUnmanaged,
	reason.WatchdogDrill}

// nodeGoneCodes are the codes of a node on its way from lost to fenced and back. They are one topic.
var nodeGoneCodes = []reason.Code{
	reason.NodeLost,
	reason.NodeFenced,
	reason.NodeFencing,
	reason.NodeLeft,
	reason.NodeLeftOff,
	reason.NodeNotUp,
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

// keys are the topics of an item. They stay the same while its stage and its figures change: one for each service that
// is down, or else one for its subject.
func keys(s *state.State, i state.AlertItem) (out []string) {
	switch {
	case i.Kind == state.AlertDown:
		for _, g := range i.Groups {
			out = append(out, downKey+string(g))
		}
		return out
	case isNodeGone(i) && s.Node(ids.Node(i.Subject)) != nil:
		return []string{"node " + i.Subject}
	case strings.HasPrefix(string(i.Code), "LINK_") || i.Code == reason.NICDeaf:
		return []string{"link " + i.Subject}
	}
	return []string{string(i.Code) + " " + i.Subject}
}
