package main

import (
	"slices"
	"strings"
	"testing"
	"time"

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

func (s *scene) says(at time.Duration, headline, state string) {
	text := "cluster  demo\nseen     from the leader\nstate    " + state + "\n"
	if headline != "" {
		text = headline + "\n-> do something\n\n" + text
	}
	s.looks = append(s.looks, look{"node1", int64(at), int64(at), text})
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
		"nothing happens": {func(s *scene) { s.says(50*sec, "", "OK") }, ""},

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

		"called down while it serves": {func(s *scene) { s.says(50*sec, "db and web are DOWN for 3s: why", "DEGRADED") }, ruleStatus},
		"not called down": {func(s *scene) {
			s.moves(48 * sec)
			s.happens("move", "web", "node1", 29*sec, 29*sec)
			s.says(46*sec, "db is in danger: why", "DEGRADED")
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
			s.says(46*sec, "web is in danger: why", "DEGRADED")
		}, ""},
		"back between two questions of the client": {func(s *scene) {
			s.moves(46*sec + askEvery/2)
			s.happens("move", "web", "node1", 29*sec, 29*sec)
			s.says(46*sec, "web is in danger: why", "DEGRADED")
		}, ""},
		"called down": {func(s *scene) {
			s.moves(48 * sec)
			s.happens("move", "web", "node1", 29*sec, 29*sec)
			s.says(46*sec, "web is DOWN for 16s: why", "DEGRADED")
		}, ""},
		"OK without a machine": {func(s *scene) {
			s.outs = []out{{"node3", 30 * sec, 60 * sec, "lab"}}
			s.says(50*sec, "", "OK")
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
