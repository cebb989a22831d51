package status

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/heartbeat"
)

// TestDeadPathBetweenFollowers checks that the leader a reports a dead path between b and c, unless it knows a better cause.
func TestDeadPathBetweenFollowers(t *testing.T) {
	for _, tc := range []struct {
		name     string
		change   func(v *core.View, b, c *heartbeat.Beat)
		reported []plan.Condition
		want     string
	}{
		{name: "routed", want: "check eth1 of b, ens4 of c, and the routers and firewalls between them"},
		{name: "one subnet", change: func(_ *core.View, b, c *heartbeat.Beat) { b.Links[0].RoutedTo, c.Links[0].RoutedTo = "", "" },
			want: "check eth1 of b, ens4 of c, and the switches and firewalls between them"},
		{name: "one direction", change: func(_ *core.View, _, c *heartbeat.Beat) { c.Links[0].State = heartbeat.LinkUp }},
		{name: "no path is left", change: func(_ *core.View, b, c *heartbeat.Beat) { b.Silent, c.Silent = []ids.Node{"c"}, []ids.Node{"b"} }},
		{name: "c is unreachable", change: func(v *core.View, _, _ *heartbeat.Beat) { v.Peers[1].Silent = true }},
		{name: "c has no carrier", reported: []plan.Condition{{Subject: "c:ens4", Reason: reason.New(reason.LinkNoCarrier)}}},
		{name: "the leader's link is dead too", change: func(v *core.View, _, _ *heartbeat.Beat) { v.Links[0].State = heartbeat.LinkDead },
			want: "check the cable and the switch port of eth1"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			v := core.View{Leader: "a", Leading: true, Peers: []heartbeat.PeerView{{Peer: "b", Ever: true}, {Peer: "c", Ever: true}},
				Links: []heartbeat.LinkView{{Peer: "c", Interface: "eth1", State: heartbeat.LinkUp}}}
			b, c := &v.Peers[0].Beat, &v.Peers[1].Beat
			b.Links = []heartbeat.LinkView{{Peer: "c", Interface: "eth1", RoutedTo: "ens4", State: heartbeat.LinkDead}}
			c.Links = []heartbeat.LinkView{{Peer: "b", Interface: "ens4", RoutedTo: "eth1", State: heartbeat.LinkDead}}
			if tc.change != nil {
				tc.change(&v, b, c)
			}
			var advice []string
			for _, x := range listConditions(v, control.Quorum{OK: true, Voters: 3, Reachable: 3}, tc.reported, nil) {
				if x.Reason.Code == reason.LinkDead {
					advice = append(advice, x.Reason.Advice())
				}
			}
			if got := strings.Join(advice, "\n"); got != tc.want {
				t.Errorf("got %q, want %q", got, tc.want)
			}
		})
	}
}
