package ocf

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// firstStartLeaders returns which of the nodes a, b and c lead, if each has one of the values as the given attribute.
func firstStartLeaders(prefix string, values []string, change func(*clusterView), leads func(clusterView) bool) string {
	b := clusterView{instance: "one"}
	for i, value := range values {
		n := ids.Node(rune('a' + i))
		b.Nodes = append(b.Nodes, resources.Peer{Name: n, Up: true, Copy: state.Copy{Is: state.CopyReady}})
		b.Attributes = append(b.Attributes, state.Attribute{Node: n, Name: rolePrefix + "one", Boot: "boot", Value: unpromotedRole},
			state.Attribute{Node: n, Name: prefix + "one", Boot: "boot", Value: value})
	}
	if change != nil {
		change(&b)
	}
	leaders := ""
	for _, p := range b.Nodes {
		if b.Self = p.Name; leads(b) {
			leaders += string(p.Name)
		}
	}
	return leaders
}

func TestFirstStartByScore(t *testing.T) {
	for name, test := range map[string]struct {
		scores     string
		storesData bool
		change     func(*clusterView)
		want       string
	}{
		"one is best":        {"5 INFINITY 5", true, nil, "b"},
		"tie":                {"1 5 5", true, nil, "bc"},
		"tie without data":   {"1 5 5", false, nil, "b"},
		"no scores":          {"0 0", true, nil, ""},
		"one is not running": {"1 5", true, func(b *clusterView) { b.Attributes = b.Attributes[1:] }, ""},
		"one is starting":    {"0 5", true, func(b *clusterView) { b.Nodes[0].Copy = state.Copy{Is: state.CopyBusy, Why: startingStatus.Why} }, ""},
		"one has no score":   {"0 5", true, func(b *clusterView) { b.Nodes[0].Copy = state.Copy{Is: state.CopyBusy, Why: noScoreReason} }, "b"},
	} {
		leads := func(b clusterView) bool { return b.leadsByScore(test.storesData) && b.areAllReplicasChecked() }
		if got := firstStartLeaders(scorePrefix, strings.Fields(test.scores), test.change, leads); got != test.want {
			t.Errorf("%s: the leaders are %q, want %q", name, got, test.want)
		}
	}
}

func TestFirstStartByPosition(t *testing.T) {
	empty, unknown := position{Empty: true}, position{}
	for name, test := range map[string]struct {
		positions []position
		want      string
	}{
		"all empty":             {[]position{empty, empty, empty}, "a"},
		"empty primary":         {[]position{empty, {Empty: true, Writable: true}}, "b"},
		"one has data":          {[]position{empty, {History: "x"}, empty}, "b"},
		"data beside a primary": {[]position{{Empty: true, Writable: true}, {History: "x"}}, "b"},
		"one is unreadable":     {[]position{empty, unknown}, "b"},
		"both are unreadable":   {[]position{unknown, unknown}, "ab"},
		"empty and further":     {[]position{{Empty: true, History: "x", Offset: 9}, {History: "x", Offset: 1}}, "b"},
		"different histories":   {[]position{gtidPosition("0-1-9"), gtidPosition("0-2-3"), empty}, "ab"},
		"one history":           {[]position{gtidPosition("0-1-3"), gtidPosition("0-1-9"), gtidPosition("0-1-9")}, "b"},
		"no binary log":         {[]position{gtidPosition(""), gtidPosition("")}, "ab"},
		"each leads a domain":   {[]position{gtidPosition("0-1-9,1-1-1"), gtidPosition("0-1-1,1-1-5")}, "ab"},
		"same in each domain":   {[]position{gtidPosition("0-1-9,1-1-1"), gtidPosition("1-1-1,0-1-9")}, "a"},
	} {
		var values []string
		for _, p := range test.positions {
			values = append(values, encode(p))
		}
		leads := func(b clusterView) bool { return b.leadsByPosition() }
		if got := firstStartLeaders(initialDataPrefix, values, nil, leads); got != test.want {
			t.Errorf("%s: the leaders are %q, want %q", name, got, test.want)
		}
	}
}

// TestNoClaimInATie checks that a node which reports last does not win a tie before the other has looked again.
func TestNoClaimInATie(t *testing.T) {
	t.Parallel()
	p := newPairFixture(t, "")
	p.log.withView(func(v *resources.View) { v.Founded, v.Nodes[1].Copy.Is = false, state.CopyReady })
	p.setTestAttribute("node1", scorePrefix, "5")
	for score, want := range map[string]string{"4": "node1", "5": "", "6": ""} {
		p.setTestAttribute("node2", scorePrefix, score)
		if c := p.reconcileOnce(); c.Is != state.CopyReady || c.Origin != want {
			t.Errorf("beside a score of %s, the replica is %+v, want the origin %q", score, c, want)
		}
	}
}
