package links

import (
	"slices"
	"strconv"
	"testing"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat/linkmon"
	"github.com/picket-ha/picket/internal/netif"
)

// TestCarrierReturnAnnouncesAddresses checks that the addresses on a NIC are announced again when its carrier
// returns, and at no other time.
func TestCarrierReturnAnnouncesAddresses(t *testing.T) {
	var announced []string
	note := func(nic string) { announced = append(announced, nic) }
	w := &connectivityTracker{hasCarrier: map[string]bool{}, absent: map[string]bool{}, post: func(core.Connectivity) {}, announce: note}
	for _, up := range []bool{true, true, false, false, true} {
		w.handleNICEvent(linkmon.Event{Interface: "eth0", Present: true, Carrier: up})
	}
	w.handleNICEvent(linkmon.Event{Interface: "eth9"})
	if !slices.Equal(announced, []string{"eth0"}) {
		t.Errorf("%q", announced)
	}
}

// TestAbsentNIC checks that a NIC that never existed is reported as absent, and not as lacking a carrier. A NIC
// that has disappeared also counts as lacking a carrier, so that its group moves.
func TestAbsentNIC(t *testing.T) {
	var got core.Connectivity
	w := &connectivityTracker{hasCarrier: map[string]bool{}, absent: map[string]bool{}, post: func(r core.Connectivity) { got = r }, announce: func(string) {}}
	expect := func(what string, up, down, absent []string) {
		t.Helper()
		var alternatives []string // A missing NIC is reported together with the existing ones. A build sandbox may have none.
		if len(absent) > 0 {
			alternatives = netif.Names()
		}
		if !slices.Equal(got.Up, up) || !slices.Equal(got.Down, down) || !slices.Equal(got.Absent, absent) ||
			!slices.Equal(got.NICs, alternatives) {
			t.Errorf("%s: %+v", what, got)
		}
	}
	w.handleNICEvent(linkmon.Event{Interface: "eth5"})
	expect("never there", nil, nil, []string{"eth5"})
	w.handleNICEvent(linkmon.Event{Interface: "eth5", Present: true, Carrier: true})
	expect("plugged in", []string{"eth5"}, nil, nil)
	for _, up := range []bool{false, true} {
		w.handleNICEvent(linkmon.Event{Interface: "eth5", Present: true, Up: up})
		if expect("without a carrier", nil, []string{"eth5"}, nil); slices.Contains(got.Off, "eth5") == up {
			t.Errorf("interface with Up = %v: got %+v, want it listed in Off only if it is down", up, got)
		}
	}
	w.handleNICEvent(linkmon.Event{Interface: "eth5"})
	expect("pulled out", nil, []string{"eth5"}, []string{"eth5"})
	w.retainNICs(nil, nil)
	expect("not asked for", nil, nil, nil)

	// A NIC that its group creates is not reported as absent where the group does not run, and does not count
	// against a node that the group has left.
	var s state.State
	s.Config.Groups = []state.GroupConfig{{Resources: []state.ResourceConfig{
		{IP: &state.IPResource{Interface: "eth0"}}, {OCF: &state.OCFResource{Agent: "iface-macvlan"}}, {IP: &state.IPResource{Interface: "vip0"}},
	}}}
	w.retainNICs(virtualIPNICs(s), groupCreatedNICs(s))
	for range 2 {
		w.handleNICEvent(linkmon.Event{Interface: "vip0"})
		expect("its group is elsewhere", nil, nil, nil)
		w.handleNICEvent(linkmon.Event{Interface: "vip0", Present: true, Carrier: true})
		expect("its group is here", []string{"vip0"}, nil, nil)
	}
	w.handleNICEvent(linkmon.Event{Interface: "eth0"})
	expect("another is missed", []string{"vip0"}, nil, []string{"eth0"})
}

// TestWatchedNICsAreLimited checks that a node watches no more interfaces than a report can hold.
func TestWatchedNICsAreLimited(t *testing.T) {
	var g state.GroupConfig
	for i := range 300 {
		g.Resources = append(g.Resources, state.ResourceConfig{IP: &state.IPResource{Interface: "vlan" + strconv.Itoa(i)}})
	}
	if got := len(virtualIPNICs(state.State{Config: state.Config{Groups: []state.GroupConfig{g}}})); got != 256 {
		t.Errorf("%d interfaces are watched, want 256", got)
	}
}
