package ocf

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// firstStartClaimants returns which of the nodes a, b and c claim the data, if each has one of the values as the given attribute.
func firstStartClaimants(prefix string, values []string, change func(*clusterView), claims func(clusterView) bool) string {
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
	claimants := ""
	for _, p := range b.Nodes {
		if b.Self = p.Name; claims(b) {
			claimants += string(p.Name)
		}
	}
	return claimants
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
		claims := func(b clusterView) bool { return b.claimsByScore(test.storesData) }
		if got := firstStartClaimants(scorePrefix, strings.Fields(test.scores), test.change, claims); got != test.want {
			t.Errorf("%s: the data is claimed by %q, want %q", name, got, test.want)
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
		claims := func(b clusterView) bool { return b.claimsByPosition(b.initialData(b.Self)) }
		if got := firstStartClaimants(initialDataPrefix, values, nil, claims); got != test.want {
			t.Errorf("%s: the data is claimed by %q, want %q", name, got, test.want)
		}
	}
}
