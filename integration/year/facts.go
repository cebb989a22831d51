package main

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/picket-ha/picket/integration/check"
)

// never is a time later than any event. It is small enough that adding durations to it does not overflow.
const never = time.Duration(math.MaxInt64 / 4)

// weekFacts records what was done and observed during a week. Durations count from the start of the week. The
// only data that comes from picket is statusSamples, which the checkers verify, and the in-sync set in db.
type weekFacts struct {
	nodes, members []string
	// witnessKind is the kind of witness of a two-node cluster, or "" for three nodes.
	witnessKind string
	// ranOldRelease is true if an earlier release may have run during the week, because the upgrade had not
	// been finalized at its start.
	ranOldRelease bool
	// hasPager is true if pagerScript was an alert target throughout the week.
	hasPager bool
	// placement maps each group to the node that served it at the start of the week.
	placement map[string]string
	start     int64 // a value of check.Now
	wallStart time.Time
	end       time.Duration

	faults []fault
	// hostStalls are the times in which the machine that runs the whole lab did not respond.
	hostStalls []span
	remedies   []timedNote
	// adminReloads holds, by node, the successful reloads that the administrator ran outside a reload event.
	adminReloads map[string][]span
	// refusals are the recommended commands that picket refused while it kept recommending them.
	refusals   []timedNote
	serviceLog []logEntry // without responses and local acknowledgements
	instances  []*instance
	responses  map[string][]logEntry // by group
	// vipReleases records when nodes lost a virtual IP. vipViolations lists the violations that the lab's
	// observers found.
	vipReleases   []vipRelease
	vipViolations []check.Violation
	powerOutages  []powerOutage
	statusSamples []statusSample
	// finalProblem describes why the cluster was not healthy at the end, or is "" if it was.
	finalProblem string
	expiry       bool // as in scenario
	// db is nil in a week without the PostgreSQL group.
	db *databaseFacts
}

// A fault is an event as it was actually injected, with its resolved node and its real start and end.
type fault struct {
	event
	node     string
	impact   impact
	from, to time.Duration
	done     bool
	err      error
}

// A timedNote describes something that happened at a point in the week.
type timedNote struct {
	at   time.Duration
	text string
}

// An instance is one process of a service. A time that has not occurred is never.
type instance struct {
	id, group, node string
	manual          bool
	concurrent      []string
	// stopRequested is when picket first ran the script's stop action or the process received SIGTERM,
	// whichever came first. signalled is when the process received SIGTERM.
	begin, stopRequested, signalled, end time.Duration
	// exitType is the type of the log entry that ended the instance.
	exitType string
}

// A vipRelease records that a node lost the virtual IP of a group.
type vipRelease struct {
	at          time.Duration
	group, node string
}

// A powerOutage is a period during which a machine was not running.
type powerOutage struct {
	node     string
	from, to time.Duration
	source   string // the cause: lab, bmc or self
}

// sinceStart converts a value of check.Now to the time since the start of the week.
func (f *weekFacts) sinceStart(t int64) time.Duration { return time.Duration(t - f.start) }

func (f *weekFacts) findInstance(id string) *instance {
	if i := slices.IndexFunc(f.instances, func(inst *instance) bool { return inst.id == id }); i >= 0 {
		return f.instances[i]
	}
	return nil
}

// loadServiceLog sorts the entries by time, and derives the responses, instances and acknowledged rows from
// them.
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

// loadLabRecords derives the power outages and the releases of virtual IPs from the lab's history.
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

// groupWithAddress returns the name of the group that has a virtual IP, or "".
func groupWithAddress(address string) string {
	if i := slices.IndexFunc(allGroups, func(g groupSpec) bool { return g.address == address }); i >= 0 {
		return allGroups[i].name
	}
	return ""
}

// A span is a time interval that includes both of its ends.
type span struct{ from, to time.Duration }

func instant(t time.Duration) span { return span{t, t} }

func (s span) overlaps(from, to time.Duration) bool { return from <= s.to && to >= s.from }

// responsesIn returns the responses that the client received from a group during s.
func (f *weekFacts) responsesIn(group string, s span) []logEntry {
	all := f.responses[group]
	find := func(t time.Duration) int {
		i, _ := slices.BinarySearchFunc(all, t, func(e logEntry, t time.Duration) int { return cmp.Compare(f.sinceStart(e.T), t) })
		return i
	}
	return all[find(s.from):find(s.to+1)]
}

// lastServingNode returns the node on which the client last reached a group at or before t.
func (f *weekFacts) lastServingNode(group string, t time.Duration) string {
	if list := f.responsesIn(group, span{-never, t}); len(list) > 0 {
		return list[len(list)-1].Node
	}
	return f.placement[group]
}
