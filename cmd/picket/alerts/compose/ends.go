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

// news is what has happened and somebody wants to know. That a service runs again which was told to be down is no
// alarm: it is kept for the end of that.
func (c *Composer) news(s *state.State, l Snapshot) (out []state.AlertItem) {
	for _, i := range l.Happened {
		ends := i.Kind == state.AlertService
		for _, g := range i.Groups {
			t, x := s.Alerts.Topic(downKey+string(g)), c.seen[downKey+string(g)]
			if i.Kind != state.AlertService || t == nil || t.Thread == 0 || x == nil {
				ends = false
			} else if !x.here {
				x.back = &i
			}
		}
		if !ends && !repeats(s, i, l.FailedOver) && wanted(s, i) {
			out = append(out, i)
		}
	}
	return out
}

// repeats reports whether an item is one more restart in place of a service of which it was told that it keeps failing.
func repeats(s *state.State, i state.AlertItem, failedOver []ids.Group) bool {
	return i.Kind == state.AlertService && !slices.ContainsFunc(i.Groups, func(g ids.Group) bool {
		t := s.Alerts.Topic(string(reason.RestartedHere) + " " + string(g))
		return t == nil || t.Thread == 0 || slices.Contains(failedOver, g)
	})
}

// isOver reports whether a topic has not been seen for long enough. For a service that runs again that is
// shorter. Nothing else of a service is over while that is down.
func (c *Composer) isOver(s *state.State, t state.AlertTopic, now time.Duration) bool {
	if t.Item.Kind != state.AlertDown && slices.ContainsFunc(t.Item.Groups, func(g ids.Group) bool {
		x := c.seen[downKey+string(g)]
		return x != nil && x.here
	}) {
		return false
	}
	wait, at := overAfter, c.began // what this leader has never seen it watches from its begin on
	x := c.seen[t.Key]
	if x != nil {
		if at = x.at; runs(s, t) {
			wait = settleTime
		}
	}
	for range t.Times - 1 {
		wait = min(wait*repeatFactor, maxOverAfter)
	}
	return (x == nil || !x.here) && now-at >= wait
}

// end adds to a message what is over. A thread ends when all of it has; that its services run again does not wait for
// the node that is still to be mended. Unless nothing is left, each thread has a message of its own.
func (c *Composer) end(s *state.State, l Snapshot, cmd *state.Alert) {
	lasts, stillDown := map[uint64]bool{}, map[uint64]bool{}
	for _, t := range s.Alerts.Topics {
		if t.Thread != 0 && !c.isOver(s, t, l.Now) {
			lasts[t.Thread] = true
			if x := c.seen[t.Key]; t.Item.Kind == state.AlertDown && (x == nil || !x.here) {
				stillDown[t.Thread] = true // it is about to end, too
			}
		}
	}
	var over []state.AlertTopic
	for _, t := range s.Alerts.Topics {
		if t.Thread != 0 && c.isOver(s, t, l.Now) && (!lasts[t.Thread] || t.Item.Kind == state.AlertDown && !stillDown[t.Thread]) {
			over = append(over, t)
		}
	}
	slices.SortStableFunc(over, func(a, b state.AlertTopic) int { return int(a.Thread) - int(b.Thread) })
	var ends []ending
	for _, t := range over {
		if cmd.Thread == 0 {
			cmd.Thread = t.Thread
		}
		if t.Thread != cmd.Thread && len(lasts) > 0 {
			break
		}
		e := c.ending(s, t)
		at := slices.IndexFunc(ends, e.alike)
		if at < 0 && len(ends)+len(cmd.Items) >= state.MaxAlertItems {
			continue
		}
		if cmd.Over = append(cmd.Over, t.Key); at < 0 {
			ends = append(ends, e)
			continue
		}
		ends[at].item.Groups = append(slices.Clip(ends[at].item.Groups), e.item.Groups...)
		if ends[at].lasted = max(ends[at].lasted, e.lasted); least(e.down) > least(ends[at].down) {
			ends[at].down = e.down
		}
	}
	slices.SortStableFunc(ends, func(a, b ending) int { return int(b.item.Severity) - int(a.item.Severity) })
	for n, e := range ends {
		cmd.Items = slices.Insert(cmd.Items, n, e.told(s))
	}
}

// ending is the end of topics that were told as one.
type ending struct {
	item   state.AlertItem // as it was told
	runs   bool            // its services run
	lasted time.Duration   // as this leader saw it last
	down   string          // as the service's return says
	times  int
}

func (c *Composer) ending(s *state.State, t state.AlertTopic) ending {
	e := ending{item: t.Item, runs: runs(s, t)}
	if x := c.seen[t.Key]; x != nil {
		if e.lasted, e.times = x.lasted, x.times; x.back != nil {
			_, e.down, _ = strings.Cut(x.back.Text, downFor)
		}
	}
	return e
}

// runs reports whether a topic is of a service that was down, and runs by the log. A held group is started there,
// too, and is no trouble any more once an operator has it stopped.
func runs(s *state.State, t state.AlertTopic) bool {
	if t.Item.Kind != state.AlertDown || len(t.Item.Groups) != 1 {
		return false
	}
	g := s.Group(t.Item.Groups[0])
	return g != nil && g.Phase == state.PhaseStarted && !g.Stopped && !s.IsMarkedForFencing(g.Owner.Node, g.Owner.Boot)
}

func (e ending) alike(o ending) bool {
	return e.item.Kind == state.AlertDown && o.item.Kind == state.AlertDown && e.item.Text == o.item.Text && e.runs == o.runs
}

// told is the item that tells an ending. It begins with what is so now.
func (e ending) told(s *state.State) state.AlertItem {
	i := ended(s, e.item)
	if !e.runs {
		i.Text = reason.WithDuration(i.Text, e.lasted)
	} else {
		if e.down == "" || e.times > 1 {
			e.down = headline.FormatOutage(e.lasted.Truncate(time.Second), 0)
		}
		i.Text = headline.RunAgain(i.Groups, e.down) + "; earlier, " + i.Text
	}
	if e.times > 1 {
		i.Text += fmt.Sprintf(" (occurred %d times)", e.times)
	}
	return i
}

// soFar matches how long something had lasted when it was told, which is not how long it lasted.
var soFar = regexp.MustCompile(` for (\d+[hms])+$`)

var pastTense = strings.NewReplacer(" is ", " was ", " are ", " were ", " has ", " had ", " have ", " had ",
	" does not ", " did not ", " do not ", " did not ", " cannot ", " could not ", " keeps ", " kept ",
	" comes and goes", " came and went", " waits for ", " waited for ")

// InPast is a sentence whose claim is over.
func InPast(text string) string {
	claim, cause, more := strings.Cut(text, ": ")
	if text = pastTense.Replace(soFar.ReplaceAllString(claim, "")); more {
		text += ": " + cause
	}
	return text
}

// ended is an item for the message that it is over.
func ended(s *state.State, i state.AlertItem) state.AlertItem {
	i.Text = InPast(i.Text)
	if n := s.Node(ids.Node(i.Subject)); i.Kind == state.AlertProblem && isNodeGone(i) && n != nil && !n.Left &&
		!s.IsMarkedForFencing(n.Name, n.Up.Boot) {
		i.Text = i.Subject + " is back online"
	}
	if i.Kind == state.AlertProblem && isOfCopy(i) && allReady(s, s.Config.Group(ids.Group(i.Subject))) {
		i.Text = "all replicas of " + i.Subject + " are in sync again"
	}
	i.Kind, i.Action = state.AlertResolved, ""
	return i
}

// allReady reports whether every node of a group could serve it, as far as its copies go. The trouble of a copy is also
// over when its group is removed.
func allReady(s *state.State, g *state.GroupConfig) bool {
	return g != nil && !slices.ContainsFunc(g.Nodes, func(n ids.Node) bool {
		_, lacks := s.MissingWrites(g, n)
		return lacks != nil || slices.ContainsFunc(g.Resources, func(r state.ResourceConfig) bool {
			c := s.Copy(r.ID, n)
			return r.Copies != "" && r.Copies != state.Followed && (c == nil || c.Is != state.CopyReady)
		})
	})
}
