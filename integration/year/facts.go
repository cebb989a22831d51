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

// weekFacts is what was done and seen in a week. Times count from its beginning. Nothing in it is picket's word but the
// looks, which are judged, and the in-sync set in db.
type weekFacts struct {
	nodes, members []string
	// witnessKind is where two nodes have their third vote; "" for three.
	witnessKind string
	// ranOldRelease says that a release has run in it.
	ranOldRelease bool
	placement     map[string]string
	start         int64 // check.Now
	wallStart     time.Time
	end           time.Duration

	faults   []fault
	remedies []timedNote
	// refusals are the recommended commands that picket refused while it kept recommending them.
	refusals   []timedNote
	serviceLog []logEntry // without answers
	instances  []*instance
	responses  map[string][]logEntry // by group
	// vipReleases are the times at which a node has lost the address of a group; addresses what the observers object to.
	vipReleases   []vipRelease
	vipViolations []check.Violation
	powerOutages  []powerOutage
	statusSamples []statusSample
	// finalProblem is what was not well at the end.
	finalProblem string
	// db is nil in a week without the PostgreSQL group.
	db *databaseFacts
}

// fault is an event as it was played.
type fault struct {
	event
	node     string
	impact   impact
	from, to time.Duration
	done     bool
	err      error
}

// timedNote is something that happened at a time.
type timedNote struct {
	at   time.Duration
	text string
}

// instance is one process of a service.
type instance struct {
	id, group, node string
	manual          bool
	concurrent      []string
	// stopRequested is when picket first ran the stop of its script, or it got a signal; signalled when it got one.
	begin, stopRequested, signalled, end time.Duration
	// exitType is its last word.
	exitType string
}

type vipRelease struct {
	at          time.Duration
	group, node string
}

// powerOutage is a time in which a machine did not run.
type powerOutage struct {
	node     string
	from, to time.Duration
	source   string // lab, bmc or self
}

// sinceStart is a time of check.Now in the week.
func (f *weekFacts) sinceStart(t int64) time.Duration { return time.Duration(t - f.start) }

func (f *weekFacts) findInstance(id string) *instance {
	if i := slices.IndexFunc(f.instances, func(inst *instance) bool { return inst.id == id }); i >= 0 {
		return f.instances[i]
	}
	return nil
}

func (f *weekFacts) loadServiceLog(entries []logEntry) {
	slices.SortStableFunc(entries, func(a, b logEntry) int { return cmp.Compare(a.T, b.T) })
	f.responses = map[string][]logEntry{}
	for _, e := range entries {
		if e.Row != 0 {
			f.db.acks = append(f.db.acks, e)
		}
		if e.Word == entryLocalAck {
			continue
		}
		if e.Word == entryResponse {
			f.responses[e.Group] = append(f.responses[e.Group], e)
			continue
		}
		f.serviceLog = append(f.serviceLog, e)
		switch at, inst := f.sinceStart(e.T), f.findInstance(e.Life); {
		case e.Word == entryStarted:
			f.instances = append(f.instances, &instance{e.Life, e.Group, e.Node, e.ByHand, e.Beside, at, never, never, never, ""})
		case e.Word == entryStopAction && !e.ByHand:
			for _, inst := range f.instances {
				if inst.group == e.Group && inst.node == e.Node && inst.end == never {
					inst.stopRequested = min(inst.stopRequested, at)
				}
			}
		case inst == nil:
		case e.Word == entryStopping:
			inst.stopRequested, inst.signalled = min(inst.stopRequested, at), min(inst.signalled, at)
		default:
			inst.end, inst.exitType = at, e.Word
		}
	}
}

func (f *weekFacts) loadLabRecords(records []check.Record) {
	for _, r := range records {
		switch {
		case r.Stream == check.StreamPower && r.Kind != check.KindBoot:
			f.powerOutages = append(f.powerOutages, powerOutage{r.Node, f.sinceStart(r.T), never, r.Source})
		case r.Stream == check.StreamPower:
			for i := range f.powerOutages {
				if o := &f.powerOutages[i]; o.node == r.Node {
					o.to = min(o.to, f.sinceStart(r.T))
				}
			}
		case r.Stream == check.StreamWriter && r.Kind == check.KindRelease:
			if g := groupWithAddress(r.VIP); g != "" {
				f.vipReleases = append(f.vipReleases, vipRelease{f.sinceStart(r.To), g, r.Node})
			}
		}
	}
}

// groupWithAddress names the group of an address.
func groupWithAddress(address string) string {
	if i := slices.IndexFunc(allGroups, func(g groupSpec) bool { return g.address == address }); i >= 0 {
		return allGroups[i].name
	}
	return ""
}

// span is a time from and to, both included.
type span struct{ from, to time.Duration }

func instant(t time.Duration) span { return span{t, t} }

func (s span) overlaps(from, to time.Duration) bool { return from <= s.to && to >= s.from }

// responsesIn lists the client's answers from a group in a span.
func (f *weekFacts) responsesIn(group string, s span) []logEntry {
	all := f.responses[group]
	find := func(t time.Duration) int {
		i, _ := slices.BinarySearchFunc(all, t, func(e logEntry, t time.Duration) int { return cmp.Compare(f.sinceStart(e.T), t) })
		return i
	}
	return all[find(s.from):find(s.to+1)]
}

// lastServingNode is where the client last reached a group, up to a time.
func (f *weekFacts) lastServingNode(group string, t time.Duration) string {
	if list := f.responsesIn(group, span{-never, t}); len(list) > 0 {
		return list[len(list)-1].Node
	}
	return f.placement[group]
}
