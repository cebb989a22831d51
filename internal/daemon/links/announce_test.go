package links

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
)

// newAnnouncingLinks returns the links of node1, and a function that checks on which NICs they announce at a given time.
func newAnnouncingLinks(t *testing.T, s *state.State) (*Links, func(time.Duration, ...string)) {
	var announced []string
	ls := NewLinks(LinkOptions{
		Self:     "node1",
		State:    func() state.State { return *s },
		Announce: func(nic string) { announced = append(announced, nic) },
		Tell:     func(core.Journal) {},
		Clock:    func() time.Duration { return 0 },
		Mesh:     &fakeMesh{},
		Ranks:    NewLinkRanks(),
	})
	return ls, func(now time.Duration, want ...string) {
		t.Helper()
		announced = nil
		if ls.announceContested(now); !slices.Equal(announced, want) {
			t.Errorf("announced on %v after %v, want %v", announced, now, want)
		}
	}
}

func TestManyAddressesAreAnnouncedLessOften(t *testing.T) {
	var s state.State
	s.Config.Groups = []state.GroupConfig{{Name: "web", Resources: slices.Repeat([]state.ResourceConfig{{IP: &state.IPResource{}}}, 1000)}}
	ls, expect := newAnnouncingLinks(t, &s)
	ls.returnedOwners["node2"] = returnedOwner{nics: []string{"eth0", "eth0"}}
	expect(0, "eth0")
	ls.returnedOwners["node2"] = returnedOwner{nics: []string{"eth0"}}
	expect(9 * time.Second)
	expect(10*time.Second, "eth0")
}

func TestAddressesAreAnnouncedWhenFormerOwnerReturns(t *testing.T) {
	const lifetime = 4 * time.Second
	for name, c := range map[string]struct {
		owner, returns ids.Node
		formerName     ids.Group
		stopsAfter     time.Duration
		lastAnnounced  time.Duration
	}{
		"it reports its stop":         {"node1", "node2", "web", 2 * time.Second, 2 * time.Second},
		"its stop hangs":              {"node1", "node2", "web", time.Hour, lifetime + 2*time.Second},
		"the group was renamed":       {"node1", "node2", "old", 2 * time.Second, 2 * time.Second},
		"another node returns":        {"node1", "node3", "web", time.Hour, 0},
		"another node owns the group": {"node3", "node2", "web", time.Hour, 0},
	} {
		t.Run(name, func(t *testing.T) {
			vip := []state.ResourceConfig{{IP: &state.IPResource{Prefix: netip.MustParsePrefix("192.168.60.200/24"), Interface: "lan0", Lifetime: lifetime}}}
			s := state.State{
				Groups:       []state.Group{{Name: "web", Epoch: 7, Owner: ids.Incarnation{Node: c.owner}}},
				FormerOwners: []state.FormerOwner{state.NewFormerOwner(c.formerName, ids.Incarnation{Node: "node2"}, 5, vip)},
			}
			s.Config.Groups = []state.GroupConfig{{Name: "web", Resources: vip}}
			ls, expect := newAnnouncingLinks(t, &s)
			expect(0)
			ls.LinkChanged(core.LinkChanged{Path: heartbeat.Path{Peer: c.returns, Interface: "eth1"}, State: heartbeat.LinkUp})
			for now := time.Second; now < 3*lifetime; now += time.Second {
				if now >= c.stopsAfter {
					s.FormerOwners = nil
				}
				if now <= c.lastAnnounced {
					expect(now, "lan0")
				} else {
					expect(now)
				}
			}
		})
	}
}
