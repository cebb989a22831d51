package state_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/integration/scenario"
)

// applyFile applies the configuration described by text, with the given source, and returns the new state.
func applyFile(t *testing.T, s state.State, text, source string) state.State {
	t.Helper()
	c, err := scenario.ParseConfig(text)
	if err != nil {
		t.Fatal(err)
	}
	c.Source = source
	set := state.ConfigSet{Base: s.Revision, Config: c, Operator: fmt.Sprintf("op%d", s.Index), Summary: summaryOf(s, c)}
	next, r := state.Apply(s, s.Index+1, state.Entry{At: int64(s.Index) * 1000, Cmd: set})
	if !r.OK() {
		t.Fatal(r.Refused)
	}
	for _, v := range state.Check(next) {
		t.Fatalf("%s: %s", v.Rule, v.Text)
	}
	return next
}

// summaryOf returns the summary that a proposer would attach to the new configuration c.
func summaryOf(s state.State, c state.Config) []string {
	return s.DescribeChanges(&c)
}

// TestHistory checks that the latest configurations are recorded with their operator, time and summary, that a
// refused one is not, that the history survives a snapshot, and that Apply does not modify the history of an
// older state.
func TestHistory(t *testing.T) {
	s := scenario.NewState()
	var texts []string
	for i := range state.MaxHistory + 3 {
		texts = append(texts, fmt.Sprintf("# file %d\n", i))
		before := s
		was := slices.Clone(before.History)
		s = applyFile(t, s, fmt.Sprintf("node n1\ngroup web%d n1 ip1\n", i%2), texts[i])
		if diff := cmp.Diff(was, before.History); diff != "" {
			t.Fatalf("Apply modified the history of its input state: %s", diff)
		}
	}
	refused, r := state.Apply(s, s.Index+1, state.Entry{Cmd: state.ConfigSet{Base: 1, Config: s.Config}})
	if r.Refused.Code != reason.RefusedRevision || len(refused.History) != len(s.History) {
		t.Fatalf("configuration based on an older revision: refusal = %v, %d history entries; want RefusedRevision and the history unchanged", r.Refused, len(refused.History))
	}
	b, err := state.EncodeState(s)
	if err != nil {
		t.Fatal(err)
	}
	back, err := state.DecodeState(b)
	if err != nil {
		t.Fatal(err)
	}
	if len(back.History) != state.MaxHistory {
		t.Fatalf("the history has %d entries, want MaxHistory", len(back.History))
	}
	for i, h := range back.History {
		got, ok := back.FindRevision(h.Revision)
		want := texts[len(texts)-state.MaxHistory+i]
		if !ok || got.Source != want || got.Operator != fmt.Sprintf("op%d", h.Revision-1) || got.At != int64(h.Revision-1)*1000 {
			t.Errorf("revision %d: %+v, want %q", h.Revision, got, want)
		}
		if len(got.Summary) != 2 || !strings.Contains(got.Summary[0], "is removed") || !strings.Contains(got.Summary[1], "is new") {
			t.Errorf("revision %d: summary = %q, want one removal and one addition", h.Revision, got.Summary)
		}
	}
	if _, ok := back.FindRevision(1); ok {
		t.Error("FindRevision returned an evicted revision")
	}
}

// TestHistoryBytes checks that files of the maximum size keep the snapshot within its limit, and that the
// previous revision is always available for a rollback.
func TestHistoryBytes(t *testing.T) {
	s := scenario.NewState()
	for i := range state.MaxHistory + 2 {
		s = applyFile(t, s, "node n1\ngroup web n1 ip1\n", strings.Repeat(string(rune('a'+i)), state.MaxConfigSource))
		if n := len(s.History); i > 0 {
			if _, ok := s.FindRevision(s.History[n-2].Revision); !ok || n < 2 {
				t.Fatal("the history does not keep the previous configuration")
			}
		}
	}
	b, err := state.EncodeState(s)
	if err != nil {
		t.Fatal(err)
	}
	if limit := state.MaxHistoryBytes + state.MaxConfigSource + 16<<10; len(b) > limit || len(s.History) != 3 {
		t.Fatalf("the snapshot has %d bytes (want at most %d) and %d configurations (want 3)", len(b), limit, len(s.History))
	}
	s = applyFile(t, s, "node n1\ngroup web n1 ip1\n", "# small\n")
	if n := len(s.History); n != 3 || s.History[0].Revision != s.Revision-2 {
		t.Fatalf("after a small configuration, the history has %d entries, want the newest 3", n)
	}
}

// TestHistoryOfOldSnapshot checks that a state that predates the history still returns the current revision,
// and records it when the next one is applied.
func TestHistoryOfOldSnapshot(t *testing.T) {
	s := applyFile(t, scenario.NewState(), "node n1\ngroup web n1 ip1\n", "# first\n")
	first := s.Revision
	s.History = nil
	if r, ok := s.FindRevision(first); !ok || r.Source != "# first\n" {
		t.Fatalf("%+v", r)
	}
	s = applyFile(t, s, "node n1\ngroup web n1 ip2\n", "# second\n")
	if r, ok := s.FindRevision(first); !ok || r.Source != "# first\n" || len(s.History) != 2 {
		t.Fatalf("%+v %d", r, len(s.History))
	}
}

// TestChanges checks that each kind of configuration change is described, and that equal configurations yield
// no description.
func TestChanges(t *testing.T) {
	read := func(text string) *state.Config {
		c, err := scenario.ParseConfig(text)
		if err != nil {
			t.Fatal(err)
		}
		return &c
	}
	base := "node n1 ipmi-1\nnode n2\ngroup db n1,n2 ip2\ngroup web n1,n2 ip1\n"
	for _, x := range []struct{ old, new, want string }{
		{base, base, ""},
		{"", base, "group db is new; group web is new"},
		{base, "node n1 ipmi-1\nnode n2\ngroup web n1,n2 ip1\n", "group db is removed after it has been stopped"},
		{base, strings.Replace(base, "ip1", "ip7", 1), "group web has changed resources: ip:10.9.0.1 is removed, ip:10.9.0.7 is new"},
		{base, strings.Replace(base, "ip1", "ip1 stopped", 1), "group web is kept stopped (start: false)"},
		{strings.Replace(base, "ip1", "ip1 stopped", 1), base, "group web is no longer kept stopped"},
		{"", "node n1\ngroup app n1 ip1 with=db\ngroup db n1 ip2 stopped\n", "group app is new; " +
			"group app is kept stopped: it depends on group db, which has 'start: false'; group db is new; group db is kept stopped (start: false)"},
		{base, strings.Replace(base, "db n1,n2", "db n2,n1", 1), "group db has a new list of nodes: n2, n1"},
		{base, strings.Replace(base, "ip1", "ip1 failback", 1), "group web now fails back to its preferred node"},
		{base, strings.Replace(base, "ip1", "ip1 stop=3s", 1), "group web has new timeouts: start 20s, stop 3s"},
		{base, strings.Replace(base, "node n1 ipmi-1", "node n1 ipmi-1 ipmi-2", 1), "node n1 has changed fence devices, which will be checked again"},
		{base, base + "node n3\n", "node n3 is new"},
		{base + "node n3\n", base, "node n3 is no longer listed"},
		{base, base + "timing fast\n", "the timing changes from default to fast"},
		{base, base + "timing default drain=3s\n", "the timing changes"},
		{base, base + "single\n", "single_node is accepted: groups run even if a node that they list has not joined"},
		{base + "single\n", base, "single_node is no longer accepted"},
	} {
		old := read(x.old)
		if x.old == "" {
			old = nil
		}
		if got := strings.Join(state.DescribeChanges(old, read(x.new)), "; "); got != x.want {
			t.Errorf("from\n%sto\n%s: %q, want %q", x.old, x.new, got, x.want)
		}
	}
}

// TestChangesOfRunningGroup checks that only a running group is described as "keeps running".
func TestChangesOfRunningGroup(t *testing.T) {
	old, err1 := scenario.ParseConfig("node n1\ngroup app n1 ip3,ip4,ip5\n")
	c, err2 := scenario.ParseConfig("node n1\ngroup app n1 ip3',ip4,ip5\n")
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	const idle = "group app has changed resources: ip:10.9.0.3 changes (interface)"
	for _, x := range []struct {
		is   state.Group
		want string
	}{
		{state.Group{Phase: state.PhaseStarted},
			"group app keeps running: ip:10.9.0.3 changes (interface); these dependent resources are restarted: ip:10.9.0.4, ip:10.9.0.5"},
		{state.Group{Failures: []state.Failure{{Node: "n1", Start: true}}}, idle},
		{state.Group{Phase: state.PhaseStopFailed}, idle},
		{state.Group{Phase: state.PhaseStarted, Stopped: true}, idle},
	} {
		x.is.Name = "app"
		s := state.State{Format: state.Format, Revision: 1, Config: old, Groups: []state.Group{x.is}}
		if got := strings.Join(s.DescribeChanges(&c), "; "); got != x.want {
			t.Errorf("%+v: %q", x.is, got)
		}
	}
}
