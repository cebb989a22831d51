package main

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/picket-ha/picket/integration/check"
)

// never is later than all that happens.
const never = time.Duration(math.MaxInt64 / 4)

// facts is what was done and seen in a week. Times count from its beginning. Nothing in it is picket's word but the
// looks, which are judged, and the in-sync set in db.
type facts struct {
	nodes, members []string
	// third is where two nodes have their third vote; "" for three.
	third string
	// mixed says that a release has run in it.
	mixed  bool
	placed map[string]string
	began  int64 // check.Now
	wall   time.Time
	end    time.Duration

	troubles []trouble
	remedies []remark
	// refusals are the recommended commands that picket refused while it kept recommending them.
	refusals []remark
	diary    []entry // without answers
	lives    []*life
	answers  map[string][]entry // by group
	// releases are the times at which a node has lost the address of a group; addresses what the observers object to.
	releases  []release
	addresses []check.Violation
	outs      []out
	looks     []look
	// unwell is what was not well at the end.
	unwell string
	// db is nil in a week without the PostgreSQL group.
	db *databaseFacts
}

// trouble is an event as it was played.
type trouble struct {
	event
	node     string
	harm     harm
	from, to time.Duration
	done     bool
	err      error
}

// remark is something that happened at a time.
type remark struct {
	at   time.Duration
	text string
}

// life is one process of a service.
type life struct {
	id, group, node string
	byHand          bool
	beside          []string
	// asked is when picket first ran the stop of its script, or it got a signal; signalled when it got one.
	begin, asked, signalled, end time.Duration
	// last is its last word.
	last string
}

type release struct {
	at          time.Duration
	group, node string
}

// out is a time in which a machine did not run.
type out struct {
	node     string
	from, to time.Duration
	source   string // lab, bmc or self
}

// at is a time of check.Now in the week.
func (f *facts) at(t int64) time.Duration { return time.Duration(t - f.began) }

func (f *facts) life(id string) *life {
	if i := slices.IndexFunc(f.lives, func(l *life) bool { return l.id == id }); i >= 0 {
		return f.lives[i]
	}
	return nil
}

func (f *facts) readDiary(entries []entry) {
	slices.SortStableFunc(entries, func(a, b entry) int { return cmp.Compare(a.T, b.T) })
	f.answers = map[string][]entry{}
	for _, e := range entries {
		if e.Row != 0 {
			f.db.acks = append(f.db.acks, e)
		}
		if e.Word == wordLocalAck {
			continue
		}
		if e.Word == wordAnswer {
			f.answers[e.Group] = append(f.answers[e.Group], e)
			continue
		}
		f.diary = append(f.diary, e)
		switch at, l := f.at(e.T), f.life(e.Life); {
		case e.Word == wordBegin:
			f.lives = append(f.lives, &life{e.Life, e.Group, e.Node, e.ByHand, e.Beside, at, never, never, never, ""})
		case e.Word == wordStop && !e.ByHand:
			for _, l := range f.lives {
				if l.group == e.Group && l.node == e.Node && l.end == never {
					l.asked = min(l.asked, at)
				}
			}
		case l == nil:
		case e.Word == wordStopping:
			l.asked, l.signalled = min(l.asked, at), min(l.signalled, at)
		default:
			l.end, l.last = at, e.Word
		}
	}
}

func (f *facts) readRecords(records []check.Record) {
	for _, r := range records {
		switch {
		case r.Stream == check.StreamPower && r.Kind != check.KindBoot:
			f.outs = append(f.outs, out{r.Node, f.at(r.T), never, r.Source})
		case r.Stream == check.StreamPower:
			for i := range f.outs {
				if o := &f.outs[i]; o.node == r.Node {
					o.to = min(o.to, f.at(r.T))
				}
			}
		case r.Stream == check.StreamWriter && r.Kind == check.KindRelease:
			if g := groupAt(r.VIP); g != "" {
				f.releases = append(f.releases, release{f.at(r.To), g, r.Node})
			}
		}
	}
}

// groupAt names the group of an address.
func groupAt(address string) string {
	if i := slices.IndexFunc(allGroups, func(g group) bool { return g.address == address }); i >= 0 {
		return allGroups[i].name
	}
	return ""
}

// span is a time from and to, both included.
type span struct{ from, to time.Duration }

func instant(t time.Duration) span { return span{t, t} }

func (s span) meets(from, to time.Duration) bool { return from <= s.to && to >= s.from }

// answered lists the client's answers from a group in a span.
func (f *facts) answered(group string, s span) []entry {
	all := f.answers[group]
	find := func(t time.Duration) int {
		i, _ := slices.BinarySearchFunc(all, t, func(e entry, t time.Duration) int { return cmp.Compare(f.at(e.T), t) })
		return i
	}
	return all[find(s.from):find(s.to+1)]
}

// lastNode is where the client last reached a group, up to a time.
func (f *facts) lastNode(group string, t time.Duration) string {
	if list := f.answered(group, span{-never, t}); len(list) > 0 {
		return list[len(list)-1].Node
	}
	return f.placed[group]
}
