package main

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/integration/check"
)

const sec = time.Second

// A factsBuilder builds the facts of a 100 s week. By default, node1 serves every group throughout.
type factsBuilder struct {
	weekFacts
	entries    []logEntry
	customized map[string]bool
}

func (s *factsBuilder) addEntry(at time.Duration, id, entryType string, change ...func(*logEntry)) {
	e := newInstanceEntry(id, entryType)
	e.T = int64(at)
	for _, c := range change {
		c(&e)
	}
	s.entries = append(s.entries, e)
}

// addInstance records the start of an instance at from, and its responses until to.
func (s *factsBuilder) addInstance(id string, from, to time.Duration, change ...func(*logEntry)) {
	s.customized[newInstanceEntry(id, "").Group] = true
	s.addEntry(from, id, entryStarted, change...)
	for t := from; t < to; t += requestInterval {
		s.addEntry(t, id, entryResponse)
	}
}

// moveWeb records that web stops gracefully on node1 at 30 s, and starts on node2 at the time back.
func (s *factsBuilder) moveWeb(back time.Duration) {
	s.addInstance("web.node1.1", 0, 30*sec)
	s.addEntry(30*sec, "web.node1.1", entryStopping)
	s.addEntry(30*sec, "web.node1.1", entryExited)
	s.addInstance("web.node2.2", back, s.end)
}

func (s *factsBuilder) addFault(kind, group, node string, from, to time.Duration) {
	s.faults = append(s.faults, fault{event: event{kind: kind, group: group}, node: node, impact: findKind(kind).impact, from: from, to: to})
}

// addStatus adds a status sample from node1 that lists every group on node1, and returns it so that the caller
// can change it. claim is the state reported for the groups in about.
func (s *factsBuilder) addStatus(at time.Duration, state, claim string, about ...string) *statusSample {
	sample := statusSample{node: "node1", from: int64(at), to: int64(at)}
	sample.State, sample.Source, sample.AsOf = state, "leader", time.Time{}.Add(at)
	sample.Troubles = []statement{{State: claim, Groups: about}}
	if claim == "" {
		sample.Troubles = nil
	}
	for _, g := range scriptGroups {
		sample.Groups = append(sample.Groups, groupReport{g.name, "running", "node1"})
	}
	s.statusSamples = append(s.statusSamples, sample)
	return &s.statusSamples[len(s.statusSamples)-1]
}

// addReportedOutage records that web is down from 30 s to 47 s, and adds a status sample that reports the given
// downtime.
func (s *factsBuilder) addReportedOutage(downMS, mostMS int64) {
	s.moveWeb(47 * sec)
	s.addFault("move", "web", "node1", 29*sec, 29*sec)
	s.addStatus(50*sec, "ok", "").Lately = []incident{{time.Time{}.Add(47 * sec), "web", 1, downMS, mostMS, nil}}
}

func (s *factsBuilder) makePair(witnessKind string) *factsBuilder {
	s.nodes, s.members, s.witnessKind = nodeNames[:2], nodeNames[:2], witnessKind
	return s
}

func markManual(e *logEntry) { e.ByHand = true }

func concurrentWith(id string) func(*logEntry) { return func(e *logEntry) { e.Beside = []string{id} } }

// TestCheckers checks that each rule is reported when it is violated, and is not reported when a fault excuses
// the same observations.
func TestCheckers(t *testing.T) {
	killed := func(s *factsBuilder, at time.Duration) {
		s.addFault("move", "web", "node1", 29*sec, 29*sec)
		s.addInstance("web.node1.1", 0, 30*sec)
		s.addEntry(30*sec, "web.node1.1", entryStopping)
		s.addEntry(at, "web.node1.1", entryKilled)
		s.addInstance("web.node2.2", at+sec, s.end)
	}
	for name, c := range map[string]struct {
		play func(*factsBuilder)
		want string
	}{
		"nothing happens": {func(s *factsBuilder) { s.addStatus(50*sec, "ok", "") }, ""},

		"a second copy of picket's": {func(s *factsBuilder) { s.addEntry(30*sec, "web.node2.2", entryStarted, concurrentWith("web.node1.0")) }, ruleSplitBrain},
		"a second copy after a stall of the host": {func(s *factsBuilder) {
			s.hostStalls = []span{{28 * sec, 29 * sec}}
			s.addEntry(30*sec, "web.node2.2", entryStarted, concurrentWith("web.node1.0"))
		}, ruleSplitBrain},
		"a move after a stall of the host":  {func(s *factsBuilder) { s.hostStalls = []span{{28 * sec, 29 * sec}}; s.moveWeb(32 * sec) }, ""},
		"a move before a stall of the host": {func(s *factsBuilder) { s.hostStalls = []span{{40 * sec, 41 * sec}}; s.moveWeb(32 * sec) }, ruleNeedlessOutage},
		"a second copy by hand": {func(s *factsBuilder) {
			s.addEntry(30*sec, "web.node2.2", entryStarted, concurrentWith("web.node1.0"), markManual)
		}, ""},
		"beside one by hand that picket was to stop": {func(s *factsBuilder) {
			s.addEntry(20*sec, "web.node3.1", entryStarted, markManual)
			s.entries = append(s.entries, logEntry{T: int64(25 * sec), Word: entryStopAction, Group: "web", Node: "node3"})
			s.addEntry(30*sec, "web.node2.2", entryStarted, concurrentWith("web.node3.1"))
		}, ruleSplitBrain},
		"an address twice": {func(s *factsBuilder) {
			s.vipViolations = []check.Violation{{VIP: scriptGroups[0].address, At: int64(30 * sec)}}
		}, ruleSplitBrain},
		"an address twice, and another by hand": {func(s *factsBuilder) {
			s.addFault("address-by-hand", "db", "node2", 28*sec, 32*sec)
			s.vipViolations = []check.Violation{{VIP: scriptGroups[0].address, At: int64(30 * sec)}}
		}, ruleSplitBrain},

		"started by hand at the end of a stop": {func(s *factsBuilder) {
			s.addFault("move", "web", "node1", 29*sec, 29*sec)
			s.addInstance("web.node1.1", 0, 30*sec)
			s.entries = append(s.entries, logEntry{T: int64(30 * sec), Word: entryStopAction, Group: "web", Node: "node1"})
			s.addEntry(37*sec, "web.node1.1", entryExited)
			s.addEntry(38*sec, "web.node1.2", entryStarted, markManual)
			s.addEntry(39*sec, "web.node1.2", entryStopping)
			s.addEntry(40*sec, "web.node1.2", entryKilled)
			s.addInstance("web.node2.3", 41*sec, s.end)
		}, ""},
		"killed at once":        {func(s *factsBuilder) { killed(s, 31*sec) }, ruleEarlyKill},
		"killed after its time": {func(s *factsBuilder) { killed(s, 39*sec) }, ""},

		"moved for nothing":         {func(s *factsBuilder) { s.moveWeb(31 * sec) }, ruleNeedlessOutage},
		"moved by an order":         {func(s *factsBuilder) { s.moveWeb(31 * sec); s.addFault("move", "web", "node1", 29*sec, 29*sec) }, ""},
		"moved for another's crash": {func(s *factsBuilder) { s.moveWeb(31 * sec); s.addFault("crash", "app", "node1", 29*sec, 29*sec) }, ruleNeedlessOutage},
		"moved for a spare cable": {func(s *factsBuilder) {
			s.moveWeb(31 * sec)
			s.addFault("private-cable-pulled", "web", "node1", 20*sec, 40*sec)
		}, ruleNeedlessOutage},
		"moved for another's reboot": {func(s *factsBuilder) { s.moveWeb(31 * sec); s.addFault("reboot", "web", "node3", 28*sec, 35*sec) }, ruleNeedlessOutage},
		"moved for an order of old":  {func(s *factsBuilder) { s.moveWeb(31 * sec); s.addFault("move", "web", "node1", 5*sec, 5*sec) }, ruleNeedlessOutage},

		"fenced for a script": {func(s *factsBuilder) {
			s.addFault("stop-hangs", "web", "node3", 20*sec, 35*sec)
			s.powerOutages = []powerOutage{{"node3", 30 * sec, 31 * sec, "bmc"}}
		}, ruleNeedlessPowerLoss},
		"fenced without both cables": {func(s *factsBuilder) {
			s.addFault("cable-pulled", "web", "node3", 20*sec, 35*sec)
			s.addFault("private-cable-pulled", "web", "node3", 28*sec, 35*sec)
			s.powerOutages = []powerOutage{{"node3", 30 * sec, 31 * sec, "bmc"}}
		}, ""},

		"not taken over": {func(s *factsBuilder) { s.moveWeb(60 * sec); s.addFault("picket-hangs", "web", "node1", 29*sec, 59*sec) }, ruleNotServed},
		"held without proof": {func(s *factsBuilder) {
			s.moveWeb(60 * sec)
			s.addFault("picket-hangs", "web", "node1", 29*sec, 59*sec)
			s.addFault("bmc-dead", "web", "node1", 20*sec, 55*sec)
		}, ""},

		"off, and the others have rebooted since": {func(s *factsBuilder) {
			s.moveWeb(70 * sec)
			s.powerOutages = []powerOutage{{"node1", 30 * sec, 68 * sec, "lab"}, {"node2", 31 * sec, 35 * sec, "lab"}, {"node3", 31 * sec, 35 * sec, "lab"}}
		}, ""},
		"off, and one other has rebooted since": {func(s *factsBuilder) {
			s.moveWeb(70 * sec)
			s.powerOutages = []powerOutage{{"node1", 30 * sec, 68 * sec, "lab"}, {"node2", 31 * sec, 35 * sec, "lab"}}
		}, ruleNotServed},
		"powered on while its fence waits": {func(s *factsBuilder) {
			s.powerOutages = []powerOutage{{"node3", 30 * sec, 68 * sec, "lab"}, {"node3", 69 * sec, 70 * sec, "bmc"},
				{"node1", 31 * sec, 35 * sec, "lab"}, {"node2", 31 * sec, 35 * sec, "lab"}}
		}, ""},
		"powered on long after its fence": {func(s *factsBuilder) {
			s.powerOutages = []powerOutage{{"node3", 30 * sec, 68 * sec, "lab"}, {"node3", 69 * sec, 70 * sec, "bmc"}}
		}, ruleNeedlessPowerLoss},

		"called down while it serves": {func(s *factsBuilder) { s.addStatus(50*sec, "degraded", "down", "db", "web") }, ruleServiceStatus},
		"not called down": {func(s *factsBuilder) {
			s.moveWeb(48 * sec)
			s.addFault("move", "web", "node1", 29*sec, 29*sec)
			s.addStatus(46*sec, "degraded", "danger", "db")
		}, ruleServiceStatus},
		"begun behind a port that forwards nothing": {func(s *factsBuilder) {
			s.addInstance("web.node1.1", 0, 30*sec)
			s.addEntry(30*sec, "web.node1.1", entryStopping)
			s.addEntry(30*sec, "web.node1.1", entryExited)
			s.addEntry(40*sec, "web.node2.2", entryStarted)
			for t := 48 * sec; t < s.end; t += requestInterval {
				s.addEntry(t, "web.node2.2", entryResponse)
			}
			s.addFault("move", "web", "node1", 29*sec, 29*sec)
			s.addFault("port-silent", "web", "node2", 39*sec, 48*sec)
			s.addStatus(46*sec, "degraded", "danger", "web")
		}, ""},
		"back between two questions of the client": {func(s *factsBuilder) {
			s.moveWeb(46*sec + requestInterval/2)
			s.addFault("move", "web", "node1", 29*sec, 29*sec)
			s.addStatus(46*sec, "degraded", "danger", "web")
		}, ""},
		"called down": {func(s *factsBuilder) {
			s.moveWeb(48 * sec)
			s.addFault("move", "web", "node1", 29*sec, 29*sec)
			s.addStatus(46*sec, "degraded", "down", "web")
		}, ""},
		"called down just after a loss of carrier": {func(s *factsBuilder) {
			s.addInstance("web.node1.1", 0, s.end)
			s.entries = slices.DeleteFunc(s.entries, func(e logEntry) bool { return e.T > int64(45*sec) && e.T < int64(47*sec) })
			s.addFault("port-forwards-late", "web", "node1", 45*sec, 47*sec)
			s.addStatus(46*sec, "degraded", "down", "web")
		}, ""},
		"called down during a fault that the client did not notice": {func(s *factsBuilder) {
			s.addFault("port-forwards-late", "web", "node1", 45*sec, 47*sec)
			s.addStatus(46*sec, "degraded", "down", "web")
		}, ruleServiceStatus},
		"OK during a long switchover": {func(s *factsBuilder) {
			s.moveWeb(40 * sec)
			s.addFault("move", "web", "node1", 29*sec, 29*sec)
			s.addStatus(38*sec, "ok", "")
		}, ruleServiceStatus},
		"the wrong owner in status": {func(s *factsBuilder) { s.addStatus(50*sec, "ok", "").Groups[0].Owner = "node2" }, ruleServiceStatus},
		"the wrong owner in why": {func(s *factsBuilder) {
			s.addStatus(50*sec, "ok", "").why = explanation{"web", "leader", []explanationLine{{Name: "node2", Verdict: "owner"}}}
		}, ruleServiceStatus},
		"a running node is called lost": {func(s *factsBuilder) { s.addStatus(50*sec, "degraded", "").Nodes = []nodeReport{{"node3", "lost"}} }, ruleNodeStatus},
		"a node is called lost during its reload": {func(s *factsBuilder) {
			s.addFault("picket-reload", "web", "node3", 48*sec, 51*sec)
			s.addStatus(50*sec, "degraded", "").Nodes = []nodeReport{{"node3", "lost"}}
		}, ""},
		"a node is called lost after its reload": {func(s *factsBuilder) {
			s.addFault("picket-reload", "web", "node3", 45*sec, 48*sec)
			s.addStatus(50*sec, "degraded", "").Nodes = []nodeReport{{"node3", "lost"}}
		}, ruleNodeStatus},
		"a node is called lost while the administrator reloads it": {func(s *factsBuilder) {
			s.adminReloads = map[string][]span{"node3": {{48 * sec, 51 * sec}}}
			s.addStatus(50*sec, "degraded", "").Nodes = []nodeReport{{"node3", "lost"}}
		}, ""},
		"a node is called lost after the administrator has reloaded it": {func(s *factsBuilder) {
			s.adminReloads = map[string][]span{"node3": {{45 * sec, 48 * sec}}, "node2": {{48 * sec, 51 * sec}}}
			s.addStatus(50*sec, "degraded", "").Nodes = []nodeReport{{"node3", "lost"}}
		}, ruleNodeStatus},
		"an isolated node is called lost": {func(s *factsBuilder) {
			s.addFault("isolated", "web", "node3", 40*sec, 60*sec)
			s.addStatus(50*sec, "degraded", "").Nodes = []nodeReport{{"node3", "lost"}}
		}, ""},
		"the link of a dead node is up": {func(s *factsBuilder) {
			s.powerOutages = []powerOutage{{"node3", 30 * sec, 60 * sec, "lab"}}
			s.addStatus(50*sec, "degraded", "").why = explanation{"node3", "leader", []explanationLine{{Name: "link eth0", Verdict: "up"}}}
		}, ruleNodeStatus},
		"quorum and no quorum": {func(s *factsBuilder) { s.addStatus(50*sec, "no-quorum", "").Quorum.OK = true }, ruleConsistency},
		"the headline contradicts the table": {func(s *factsBuilder) {
			s.addStatus(50*sec, "ok", "").Headlines = []statement{{Text: "web runs on node2 again"}}
		}, ruleConsistency},
		"the downtime is too short":   {func(s *factsBuilder) { s.addReportedOutage(2000, 0) }, ruleDowntime},
		"the downtime has its bounds": {func(s *factsBuilder) { s.addReportedOutage(2000, 17000) }, ""},
		"the downtime is unknown":     {func(s *factsBuilder) { s.addReportedOutage(2000, -1) }, ""},
		"fence confirm for a running node": {func(s *factsBuilder) {
			s.addStatus(50*sec, "degraded", "").Headlines = []statement{{Risky: "picket fence confirm node3"}}
		}, ruleAdvice},
		"a recommended command is refused": {func(s *factsBuilder) { s.refusals = []timedNote{{50 * sec, "refused"}} }, ruleAdvice},
		"OK without a machine": {func(s *factsBuilder) {
			s.powerOutages = []powerOutage{{"node3", 30 * sec, 60 * sec, "lab"}}
			s.addStatus(50*sec, "ok", "")
		}, ruleServiceStatus},

		"of two, the standby dies and costs the owner its service": {func(s *factsBuilder) {
			s.makePair(witnessAtServer).addFault("power-button", "web", "node2", 29*sec, 31*sec)
			s.moveWeb(31 * sec)
		}, ruleNeedlessOutage},
		"the same while the witness hangs": {func(s *factsBuilder) {
			s.makePair(witnessAtServer).addFault("power-button", "web", "node2", 29*sec, 31*sec)
			s.addFault("witness-hangs", "web", "node1", 20*sec, 40*sec)
			s.moveWeb(31 * sec)
		}, ""},
		"of two, not taken over": {func(s *factsBuilder) {
			s.makePair(witnessAtBMCs).addFault("power-button", "web", "node1", 29*sec, 59*sec)
			s.moveWeb(60 * sec)
		}, ruleNotServed},
		"of two, not taken over by one that had just been away": {func(s *factsBuilder) {
			s.makePair(witnessAtBMCs).addFault("power-button", "web", "node1", 29*sec, 59*sec)
			s.addFault("reboot", "web", "node2", 10*sec, 25*sec)
			s.moveWeb(60 * sec)
		}, ""},

		"never well": {func(s *factsBuilder) { s.finalProblem = "node2 is on standby" }, ruleNotRecovered},
	} {
		s := &factsBuilder{weekFacts: weekFacts{nodes: nodeNames, members: nodeNames, end: 100 * sec}, customized: map[string]bool{}}
		c.play(s)
		for _, g := range scriptGroups {
			if !s.customized[g.name] {
				s.addInstance(g.name+".node1.0", 0, s.end)
			}
		}
		s.loadServiceLog(s.entries)
		var rules []string
		violations := s.findViolations()
		for _, v := range violations {
			rules = append(rules, v.rule)
		}
		if strings.Join(rules, " ") != c.want {
			t.Errorf("%s: want %q, found %v\n%s", name, c.want, violations, s.timeline(violations))
		}
	}
}

func TestParseRemedy(t *testing.T) {
	for action, want := range map[string][]remedyStep{
		"wait: it goes on by itself":                                       nil,
		"if you are sure that it has no power: picket fence confirm node1": nil,
		"mend the cause, then: picket group cleanup db":                    {{"node3", "picket group cleanup db"}},
		"start picket on node2: systemctl start picket":                    {{node: "node2"}},
		"on node2, and not on node1: ip address del X; then find out why":  {{"node2", "export BY_HAND=1; ip address del X"}},
	} {
		if got := parseRemedy("node3", "", action); !slices.Equal(got, want) {
			t.Errorf("%s: %v", action, got)
		}
	}
}

// TestParseRemedyMatchesCatalogue checks that the simulated administrator understands the advice in the reason
// catalogue, which may be reworded.
func TestParseRemedyMatchesCatalogue(t *testing.T) {
	back, command := []remedyStep{{node: "node2"}}, func(line string) []remedyStep { return []remedyStep{{"node3", line}} }
	for code, want := range map[reason.Code][]remedyStep{
		reason.NodeLost:          back,
		reason.LostSilent:        back,
		reason.NodeFenced:        back,
		reason.NodeLeft:          back,
		reason.NodeNotUp:         back,
		reason.NodeLeftOff:       back,
		reason.NodeStaysOff:      back,
		reason.VoterDown:         back,
		reason.FenceUnproven:     back,
		reason.NoQuorum:          {{node: "node1"}, {node: "node2"}, {node: "node3"}},
		reason.WaitsForWatchdog:  nil,
		reason.GroupFailed:       command("picket group start web"),
		reason.FailedOften:       command("picket group cleanup web"),
		reason.GroupUnmanaged:    command("picket group manage web"),
		reason.GroupBanned:       command("picket group unban web --node node2"),
		reason.NodeStandby:       command("picket node online node2"),
		reason.NodeQuarantined:   command("picket node clear node2"),
		reason.FenceDeviceFailed: command("picket fence test node2"),
		reason.FilesRewritten:    {{"node2", "picket reload"}},
		reason.TimingPending:     {{"node2", "picket reload"}},
		reason.LinkNoRoute:       {{"node2", "export BY_HAND=1; ip route add S dev I src A"}},
		reason.SecondCopy:        {{"node2", findGroup("web").manualCommand("stop")}},
	} {
		r := reason.New(code, "node", "node2", "owner", "node1", "group", "web", "subnet", "S", "interface", "I", "address", "A")
		if got := parseRemedy("node3", r.Text(), r.Advice()); !slices.Equal(got, want) {
			t.Errorf("%s: %q gives the steps %v, want %v", code, r.Advice(), got, want)
		}
	}
}

// TestDowntimeAfterUnseenService checks that only an instance that the client had no time to reach divides an outage, and
// that the rest of the outage must still be reported.
func TestDowntimeAfterUnseenService(t *testing.T) {
	for name, c := range map[string]struct {
		began, reported time.Duration
		violation       bool
	}{
		"the rest is reported":            {40*sec - requestInterval, 7 * sec, false},
		"too little of it is reported":    {40*sec - requestInterval, 3 * sec, true},
		"the instance had time to answer": {39 * sec, 7 * sec, true},
	} {
		s := factsBuilder{weekFacts: weekFacts{
			responses:    map[string][]logEntry{"web": {{T: int64(30 * sec)}, {T: int64(47 * sec)}}},
			instances:    []*instance{{group: "web", node: "node3", begin: c.began, end: 40 * sec}},
			powerOutages: []powerOutage{{node: "node3", from: 40 * sec, to: never}},
		}}
		s.addStatus(48*sec, "ok", "").Lately = []incident{{Time: time.Time{}.Add(47 * sec), Group: "web", DownMS: c.reported.Milliseconds()}}
		violation := false
		s.checkReportedDowntime(func(time.Duration, string, ...any) { violation = true })
		if violation != c.violation {
			t.Errorf("%s: got a violation: %t, want %t", name, violation, c.violation)
		}
	}
}
