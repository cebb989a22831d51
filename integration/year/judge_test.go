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

// scene makes the facts of a week of 100 s by hand. Unless it says otherwise, each group is served by node1 all the time.
type scene struct {
	facts
	entries []entry
	told    map[string]bool
}

func (s *scene) word(at time.Duration, id, word string, change ...func(*entry)) {
	e := ofLife(id, word)
	e.T = int64(at)
	for _, c := range change {
		c(&e)
	}
	s.entries = append(s.entries, e)
}

// serves is a life from its beginning to its last answer.
func (s *scene) serves(id string, from, to time.Duration, change ...func(*entry)) {
	s.told[ofLife(id, "").Group] = true
	s.word(from, id, wordBegin, change...)
	for t := from; t < to; t += askEvery {
		s.word(t, id, wordAnswer)
	}
}

// moves lets web end in order on node1 at 30 s, and begin on node2.
func (s *scene) moves(back time.Duration) {
	s.serves("web.node1.1", 0, 30*sec)
	s.word(30*sec, "web.node1.1", wordStopping)
	s.word(30*sec, "web.node1.1", wordEnd)
	s.serves("web.node2.2", back, s.end)
}

func (s *scene) happens(kind, group, node string, from, to time.Duration) {
	s.troubles = append(s.troubles, trouble{event: event{kind: kind, group: group}, node: node, harm: kindNamed(kind).harm, from: from, to: to})
}

// says adds a look on node1 that lists every group on node1, and returns it for changes. claim applies to the given groups.
func (s *scene) says(at time.Duration, state, claim string, about ...string) *look {
	l := look{node: "node1", from: int64(at), to: int64(at)}
	l.State, l.Source, l.AsOf = state, "leader", time.Time{}.Add(at)
	l.Troubles = []statement{{State: claim, Groups: about}}
	if claim == "" {
		l.Troubles = nil
	}
	for _, g := range groups {
		l.Groups = append(l.Groups, groupReport{g.name, "running", "node1"})
	}
	s.looks = append(s.looks, l)
	return &s.looks[len(s.looks)-1]
}

// reportsOutage lets web be down from 30 s to 47 s, and adds a look with the given report of that.
func (s *scene) reportsOutage(downMS, mostMS int64) {
	s.moves(47 * sec)
	s.happens("move", "web", "node1", 29*sec, 29*sec)
	s.says(50*sec, "ok", "").Lately = []incident{{time.Time{}.Add(47 * sec), "web", 1, downMS, mostMS, nil}}
}

func (s *scene) pair(third string) *scene {
	s.nodes, s.members, s.third = nodes[:2], nodes[:2], third
	return s
}

func handStarted(e *entry) { e.ByHand = true }

func beside(id string) func(*entry) { return func(e *entry) { e.Beside = []string{id} } }

// Each rule is broken by what it is about, and is not by the same with its excuse.
func TestJudges(t *testing.T) {
	killed := func(s *scene, at time.Duration) {
		s.happens("move", "web", "node1", 29*sec, 29*sec)
		s.serves("web.node1.1", 0, 30*sec)
		s.word(30*sec, "web.node1.1", wordStopping)
		s.word(at, "web.node1.1", wordKilled)
		s.serves("web.node2.2", at+sec, s.end)
	}
	for name, c := range map[string]struct {
		play func(*scene)
		want string
	}{
		"nothing happens": {func(s *scene) { s.says(50*sec, "ok", "") }, ""},

		"a second copy of picket's": {func(s *scene) { s.word(30*sec, "web.node2.2", wordBegin, beside("web.node1.0")) }, ruleTwo},
		"a second copy by hand":     {func(s *scene) { s.word(30*sec, "web.node2.2", wordBegin, beside("web.node1.0"), handStarted) }, ""},
		"beside one by hand that picket was to stop": {func(s *scene) {
			s.word(20*sec, "web.node3.1", wordBegin, handStarted)
			s.entries = append(s.entries, entry{T: int64(25 * sec), Word: wordStop, Group: "web", Node: "node3"})
			s.word(30*sec, "web.node2.2", wordBegin, beside("web.node3.1"))
		}, ruleTwo},
		"an address twice": {func(s *scene) { s.addresses = []check.Violation{{VIP: groups[0].address, At: int64(30 * sec)}} }, ruleTwo},
		"an address twice, and another by hand": {func(s *scene) {
			s.happens("address-by-hand", "db", "node2", 28*sec, 32*sec)
			s.addresses = []check.Violation{{VIP: groups[0].address, At: int64(30 * sec)}}
		}, ruleTwo},

		"started by hand at the end of a stop": {func(s *scene) {
			s.happens("move", "web", "node1", 29*sec, 29*sec)
			s.serves("web.node1.1", 0, 30*sec)
			s.entries = append(s.entries, entry{T: int64(30 * sec), Word: wordStop, Group: "web", Node: "node1"})
			s.word(37*sec, "web.node1.1", wordEnd)
			s.word(38*sec, "web.node1.2", wordBegin, handStarted)
			s.word(39*sec, "web.node1.2", wordStopping)
			s.word(40*sec, "web.node1.2", wordKilled)
			s.serves("web.node2.3", 41*sec, s.end)
		}, ""},
		"killed at once":        {func(s *scene) { killed(s, 31*sec) }, ruleKilled},
		"killed after its time": {func(s *scene) { killed(s, 39*sec) }, ""},

		"moved for nothing":          {func(s *scene) { s.moves(31 * sec) }, ruleOutage},
		"moved by an order":          {func(s *scene) { s.moves(31 * sec); s.happens("move", "web", "node1", 29*sec, 29*sec) }, ""},
		"moved for another's crash":  {func(s *scene) { s.moves(31 * sec); s.happens("crash", "app", "node1", 29*sec, 29*sec) }, ruleOutage},
		"moved for a spare cable":    {func(s *scene) { s.moves(31 * sec); s.happens("private-cable-pulled", "web", "node1", 20*sec, 40*sec) }, ruleOutage},
		"moved for another's reboot": {func(s *scene) { s.moves(31 * sec); s.happens("reboot", "web", "node3", 28*sec, 35*sec) }, ruleOutage},
		"moved for an order of old":  {func(s *scene) { s.moves(31 * sec); s.happens("move", "web", "node1", 5*sec, 5*sec) }, ruleOutage},

		"fenced for a script": {func(s *scene) {
			s.happens("stop-hangs", "web", "node3", 20*sec, 35*sec)
			s.outs = []out{{"node3", 30 * sec, 31 * sec, "bmc"}}
		}, rulePower},
		"fenced without both cables": {func(s *scene) {
			s.happens("cable-pulled", "web", "node3", 20*sec, 35*sec)
			s.happens("private-cable-pulled", "web", "node3", 28*sec, 35*sec)
			s.outs = []out{{"node3", 30 * sec, 31 * sec, "bmc"}}
		}, ""},

		"not taken over": {func(s *scene) { s.moves(60 * sec); s.happens("picket-hangs", "web", "node1", 29*sec, 59*sec) }, ruleServed},
		"held without proof": {func(s *scene) {
			s.moves(60 * sec)
			s.happens("picket-hangs", "web", "node1", 29*sec, 59*sec)
			s.happens("bmc-dead", "web", "node1", 20*sec, 55*sec)
		}, ""},

		"off, and the others have rebooted since": {func(s *scene) {
			s.moves(70 * sec)
			s.outs = []out{{"node1", 30 * sec, 68 * sec, "lab"}, {"node2", 31 * sec, 35 * sec, "lab"}, {"node3", 31 * sec, 35 * sec, "lab"}}
		}, ""},
		"off, and one other has rebooted since": {func(s *scene) {
			s.moves(70 * sec)
			s.outs = []out{{"node1", 30 * sec, 68 * sec, "lab"}, {"node2", 31 * sec, 35 * sec, "lab"}}
		}, ruleServed},
		"powered on while its fence waits": {func(s *scene) {
			s.outs = []out{{"node3", 30 * sec, 68 * sec, "lab"}, {"node3", 69 * sec, 70 * sec, "bmc"},
				{"node1", 31 * sec, 35 * sec, "lab"}, {"node2", 31 * sec, 35 * sec, "lab"}}
		}, ""},
		"powered on long after its fence": {func(s *scene) {
			s.outs = []out{{"node3", 30 * sec, 68 * sec, "lab"}, {"node3", 69 * sec, 70 * sec, "bmc"}}
		}, rulePower},

		"called down while it serves": {func(s *scene) { s.says(50*sec, "degraded", "down", "db", "web") }, ruleStatus},
		"not called down": {func(s *scene) {
			s.moves(48 * sec)
			s.happens("move", "web", "node1", 29*sec, 29*sec)
			s.says(46*sec, "degraded", "danger", "db")
		}, ruleStatus},
		"begun behind a port that forwards nothing": {func(s *scene) {
			s.serves("web.node1.1", 0, 30*sec)
			s.word(30*sec, "web.node1.1", wordStopping)
			s.word(30*sec, "web.node1.1", wordEnd)
			s.word(40*sec, "web.node2.2", wordBegin)
			for t := 48 * sec; t < s.end; t += askEvery {
				s.word(t, "web.node2.2", wordAnswer)
			}
			s.happens("move", "web", "node1", 29*sec, 29*sec)
			s.happens("port-silent", "web", "node2", 39*sec, 48*sec)
			s.says(46*sec, "degraded", "danger", "web")
		}, ""},
		"back between two questions of the client": {func(s *scene) {
			s.moves(46*sec + askEvery/2)
			s.happens("move", "web", "node1", 29*sec, 29*sec)
			s.says(46*sec, "degraded", "danger", "web")
		}, ""},
		"called down": {func(s *scene) {
			s.moves(48 * sec)
			s.happens("move", "web", "node1", 29*sec, 29*sec)
			s.says(46*sec, "degraded", "down", "web")
		}, ""},
		"OK during a long switchover": {func(s *scene) {
			s.moves(40 * sec)
			s.happens("move", "web", "node1", 29*sec, 29*sec)
			s.says(38*sec, "ok", "")
		}, ruleStatus},
		"the wrong owner in status": {func(s *scene) { s.says(50*sec, "ok", "").Groups[0].Owner = "node2" }, ruleStatus},
		"the wrong owner in why": {func(s *scene) {
			s.says(50*sec, "ok", "").why = explanation{"web", "leader", []explanationLine{{Name: "node2", Verdict: "owner"}}}
		}, ruleStatus},
		"a running node is called lost": {func(s *scene) { s.says(50*sec, "degraded", "").Nodes = []nodeReport{{"node3", "lost"}} }, ruleNodes},
		"an isolated node is called lost": {func(s *scene) {
			s.happens("isolated", "web", "node3", 40*sec, 60*sec)
			s.says(50*sec, "degraded", "").Nodes = []nodeReport{{"node3", "lost"}}
		}, ""},
		"the link of a dead node is up": {func(s *scene) {
			s.outs = []out{{"node3", 30 * sec, 60 * sec, "lab"}}
			s.says(50*sec, "degraded", "").why = explanation{"node3", "leader", []explanationLine{{Name: "link eth0", Verdict: "up"}}}
		}, ruleNodes},
		"quorum and no quorum": {func(s *scene) { s.says(50*sec, "no-quorum", "").Quorum.OK = true }, ruleConsistency},
		"the headline contradicts the table": {func(s *scene) {
			s.says(50*sec, "ok", "").Headlines = []statement{{Text: "web runs on node2 again"}}
		}, ruleConsistency},
		"the downtime is too short":   {func(s *scene) { s.reportsOutage(2000, 0) }, ruleDowntime},
		"the downtime has its bounds": {func(s *scene) { s.reportsOutage(2000, 17000) }, ""},
		"the downtime is unknown":     {func(s *scene) { s.reportsOutage(2000, -1) }, ""},
		"fence confirm for a running node": {func(s *scene) {
			s.says(50*sec, "degraded", "").Headlines = []statement{{Risky: "picket fence confirm node3"}}
		}, ruleAdvice},
		"a recommended command is refused": {func(s *scene) { s.refusals = []remark{{50 * sec, "refused"}} }, ruleAdvice},
		"OK without a machine": {func(s *scene) {
			s.outs = []out{{"node3", 30 * sec, 60 * sec, "lab"}}
			s.says(50*sec, "ok", "")
		}, ruleStatus},

		"of two, the standby dies and costs the owner its service": {func(s *scene) {
			s.pair(atMachine).happens("power-button", "web", "node2", 29*sec, 31*sec)
			s.moves(31 * sec)
		}, ruleOutage},
		"the same while the witness hangs": {func(s *scene) {
			s.pair(atMachine).happens("power-button", "web", "node2", 29*sec, 31*sec)
			s.happens("witness-hangs", "web", "node1", 20*sec, 40*sec)
			s.moves(31 * sec)
		}, ""},
		"of two, not taken over": {func(s *scene) {
			s.pair(atBMCs).happens("power-button", "web", "node1", 29*sec, 59*sec)
			s.moves(60 * sec)
		}, ruleServed},
		"of two, not taken over by one that had just been away": {func(s *scene) {
			s.pair(atBMCs).happens("power-button", "web", "node1", 29*sec, 59*sec)
			s.happens("reboot", "web", "node2", 10*sec, 25*sec)
			s.moves(60 * sec)
		}, ""},

		"never well": {func(s *scene) { s.unwell = "node2 is on standby" }, ruleWell},
	} {
		s := &scene{facts: facts{nodes: nodes, members: nodes, end: 100 * sec}, told: map[string]bool{}}
		c.play(s)
		for _, g := range groups {
			if !s.told[g.name] {
				s.serves(g.name+".node1.0", 0, s.end)
			}
		}
		s.readDiary(s.entries)
		var rules []string
		found := s.judge()
		for _, v := range found {
			rules = append(rules, v.rule)
		}
		if strings.Join(rules, " ") != c.want {
			t.Errorf("%s: want %q, found %v\n%s", name, c.want, found, s.timeline(found))
		}
	}
}

func TestSteps(t *testing.T) {
	for action, want := range map[string][]step{
		"wait: it goes on by itself":                                       nil,
		"if you are sure that it has no power: picket fence confirm node1": nil,
		"mend the cause, then: picket group cleanup db":                    {{"node3", "picket group cleanup db"}},
		"start picket on node2: systemctl start picket":                    {{node: "node2"}},
		"on node2, and not on node1: ip address del X; then find out why":  {{"node2", "export BY_HAND=1; ip address del X"}},
	} {
		if got := steps("node3", "", action); !slices.Equal(got, want) {
			t.Errorf("%s: %v", action, got)
		}
	}
}

// The administrator must keep understanding the catalogue's advice when it is reworded.
func TestStepsFollowTheCatalogue(t *testing.T) {
	back, command := []step{{node: "node2"}}, func(line string) []step { return []step{{"node3", line}} }
	for code, want := range map[reason.Code][]step{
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
		reason.SecondCopy:        {{"node2", groupNamed("web").byHand("stop")}},
	} {
		r := reason.New(code, "node", "node2", "owner", "node1", "group", "web", "subnet", "S", "interface", "I", "address", "A")
		if got := steps("node3", r.Text(), r.Action()); !slices.Equal(got, want) {
			t.Errorf("%s: %q gives the steps %v, want %v", code, r.Action(), got, want)
		}
	}
}
