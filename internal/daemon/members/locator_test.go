package members

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/daemon/cluster/clustertest"
)

func hostAddr(host int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, byte(host)}) }

func hostLinks(host int) []state.LinkAddr {
	return []state.LinkAddr{{Interface: "eth0", Addr: hostAddr(host).String()}}
}

func nodeName(i int) ids.Node { return ids.Node(fmt.Sprint("n", i+1)) }

// replayedLog is a Raft log that has been replayed.
type replayedLog struct{ replayingLog }

func (replayedLog) Replayed() bool { return true }

// testLocator is one node of a fake network.
type testLocator struct {
	*Locator
	cluster *clustertest.Cluster
	calls   cluster.CallMux
}

// newLocators returns nodes whose Raft log has the addresses 10.0.0.1, 10.0.0.2 and so on, and whose actual addresses
// end in the given numbers. Like the mesh, the fake network delivers a call by name only if that node is at the address.
func newLocators(actual ...int) []*testLocator {
	s := state.State{Index: 9, Format: state.Format}
	for i := range actual {
		s.Nodes = append(s.Nodes, state.Node{Name: nodeName(i), Links: hostLinks(i + 1)})
	}
	var nodes []*testLocator
	for i, host := range actual {
		n := &testLocator{cluster: &clustertest.Cluster{Name: nodeName(i)}, calls: cluster.CallMux{}}
		n.cluster.SetState(s)
		peers := NewPeers(nodeName(i), nil, n.cluster.State)
		peers.AttachLog(replayedLog{}, n.cluster.State)
		nodeAt := func(at netip.Addr) int {
			return slices.IndexFunc(actual, func(h int) bool { return hostAddr(h) == at })
		}
		callAddress := func(ctx context.Context, at netip.Addr, method string, body []byte) (ids.Node, []byte, error) {
			to := nodeAt(at)
			if to < 0 || to == i {
				return "", nil, errors.New("no peer answers")
			}
			reply, err := nodes[to].calls.Dispatch(ctx, nodeName(i), method, body)
			return nodeName(to), reply, err
		}
		n.cluster.Answer = func(to ids.Node, method string, body []byte) ([]byte, error) {
			if at := n.addressOf(to); nodeName(nodeAt(at)) == to {
				_, reply, err := callAddress(context.Background(), at, method, body)
				return reply, err
			}
			return nil, errors.New("the peer is not at its address")
		}
		n.Locator = NewLocator(LocatorOptions{
			Cluster: n.cluster, Log: slog.New(slog.DiscardHandler), Peers: peers, CallAddress: callAddress,
			Conf:   config.Node{Links: []config.Link{{Interface: "eth0", Addr: hostAddr(host)}}},
			Silent: func() []ids.Node { return nil }, Changed: func() {},
		}, n.calls)
		nodes = append(nodes, n)
	}
	return nodes
}

// addressOf returns the address at which this node expects a peer.
func (n *testLocator) addressOf(name ids.Node) netip.Addr {
	peers := n.Peers.Others()
	return parseAddrs(peers[slices.IndexFunc(peers, func(p Peer) bool { return p.Name == name })].Links)[0]
}

// searchAll lets every node search, as Run would, often enough for addresses to spread through the cluster.
func searchAll(t *testing.T, nodes []*testLocator) {
	for range nodes {
		for _, n := range nodes {
			if n.hasMissingPeer() {
				n.searchForMissingPeers(t.Context())
			}
		}
	}
}

// TestLocatorFindsPeers checks after which address changes the nodes find each other.
func TestLocatorFindsPeers(t *testing.T) {
	for name, c := range map[string]struct {
		actual []int
		hints  map[int]int // maps a node's index to the host that its node configuration lists as a peer
		found  bool
	}{
		"nobody moved":                {actual: []int{1, 2, 3}, found: true},
		"two of three moved":          {actual: []int{1, 72, 73}, found: true},
		"all moved":                   {actual: []int{71, 72, 73}},
		"all moved, one is named":     {actual: []int{71, 72, 73}, hints: map[int]int{1: 71, 2: 71}, found: true},
		"all moved, named in a chain": {actual: []int{71, 72, 73, 74, 75}, hints: map[int]int{0: 72, 1: 73, 2: 74, 3: 75}, found: true},
		"a wrong hint":                {actual: []int{1, 72, 73}, hints: map[int]int{1: 99}, found: true},
		"two of three swapped":        {actual: []int{1, 3, 2}, found: true},
		"three rotated":               {actual: []int{2, 3, 1}, found: true},
		"both of two swapped":         {actual: []int{2, 1}, found: true},
		"one of two took the other's": {actual: []int{2, 72}, hints: map[int]int{0: 72}, found: true},
	} {
		t.Run(name, func(t *testing.T) {
			nodes := newLocators(c.actual...)
			for i, host := range c.hints {
				nodes[i].Conf.Peers = []netip.Addr{hostAddr(host)}
			}
			searchAll(t, nodes)
			for i, n := range nodes {
				if n.hasMissingPeer() == c.found {
					t.Errorf("%s: hasMissingPeer() = %v, want the opposite", n.Self(), c.found)
				}
				for j, host := range c.actual {
					if i != j && (n.addressOf(nodeName(j)) == hostAddr(host)) != c.found {
						t.Errorf("%s expects %s at %s", n.Self(), nodeName(j), n.addressOf(nodeName(j)))
					}
				}
			}
		})
	}
}

// TestLocatorBelievesANodeOnlyAboutItself checks that invalid announcements are rejected, and that the
// addresses of third nodes only become search candidates.
func TestLocatorBelievesANodeOnlyAboutItself(t *testing.T) {
	n := newLocators(1, 2, 3)[0]
	for body, valid := range map[string]bool{
		`{"links":[{"interface":"eth0","addr":"10.0.0.2"}],"others":["10.0.0.99","0.0.0.0",""]}`: true,
		`{"links":[{"interface":"eth0","addr":"0.0.0.0"}]}`:                                      false,
		`{"links":[{"interface":"","addr":"10.0.0.9"}]}`:                                         false,
		`{"links":[{"interface":"eth0","addr":"n2"}]}`:                                           false,
		`{}`: false,
		`[`:  false,
	} {
		if _, err := n.calls.Dispatch(t.Context(), "n2", callAddresses, []byte(body)); (err == nil) != valid {
			t.Errorf("%s: error %v", body, err)
		}
	}
	if n.addressOf("n2") != hostAddr(2) || n.addressOf("n3") != hostAddr(3) {
		t.Errorf("the peers are %v", n.Peers.Others())
	}
	got := n.candidateAddrs(func(name ids.Node) bool { return name == "n2" })
	if want := []netip.Addr{hostAddr(3), hostAddr(99)}; !slices.Equal(got, want) {
		t.Errorf("the candidates are %v, want %v", got, want)
	}
}

// TestLogSupersedesAnnouncement checks that the Raft log becomes authoritative again once it has caught up with an
// announcement.
func TestLogSupersedesAnnouncement(t *testing.T) {
	nodes := newLocators(1, 72, 73)
	searchAll(t, nodes)
	n := nodes[0]
	n.cluster.Led = n.Self()
	for _, host := range []int{72, 82} { // the log catches up, and then a reload changes the address again
		if _, err := n.Propose(t.Context(), state.Renumber{Nodes: []state.NodeAddresses{{Node: "n2", Links: hostLinks(host)}}}); err != nil {
			t.Fatal(err)
		}
		if got := n.addressOf("n2"); got != hostAddr(host) {
			t.Errorf("n2 is expected at %s, want %s", got, hostAddr(host))
		}
	}
}

// TestRecordSwaps checks that only the leader records swapped addresses, with a single entry, and only from log
// format 9 on.
func TestRecordSwaps(t *testing.T) {
	for name, c := range map[string]struct {
		actual, recorded []int
		format           int
	}{
		"two followers":                  {[]int{1, 3, 2}, []int{1, 3, 2}, 9},
		"all, including the leader":      {[]int{2, 3, 1}, []int{2, 3, 1}, 9},
		"a chain":                        {[]int{1, 3, 73}, []int{1, 3, 73}, 9},
		"nodes report free addresses":    {[]int{1, 72, 73}, []int{1, 2, 3}, 9},
		"beside a duplicate":             {[]int{1, 3, 2, 5, 5}, []int{1, 3, 2, 4, 5}, 9},
		"before the upgrade is finished": {[]int{1, 3, 2}, []int{1, 2, 3}, 8},
	} {
		t.Run(name, func(t *testing.T) {
			nodes := newLocators(c.actual...)
			searchAll(t, nodes)
			leader := nodes[0]
			s := leader.State()
			s.Format = c.format
			leader.cluster.SetState(s)
			leader.recordAddressSwaps(t.Context())
			if got := leader.cluster.Proposed(); len(got) > 0 {
				t.Errorf("a follower proposed %v", got)
			}
			leader.cluster.Led = leader.Self()
			leader.recordAddressSwaps(t.Context())
			leader.recordAddressSwaps(t.Context())
			for i, x := range leader.State().Nodes {
				if !slices.Equal(x.Links, hostLinks(c.recorded[i])) {
					t.Errorf("the Raft log has the wrong links %v for %s", x.Links, x.Name)
				}
			}
			changed := !slices.EqualFunc(s.Nodes, leader.State().Nodes, func(a, b state.Node) bool { return slices.Equal(a.Links, b.Links) })
			if got := leader.cluster.Proposed(); len(got) > 1 || (len(got) == 1) != changed {
				t.Errorf("the leader proposed %v", got)
			}
		})
	}
}

// FuzzAnnouncement checks that an announcement leaves its sender with a usable address, and changes no other node's.
func FuzzAnnouncement(f *testing.F) {
	f.Add([]byte(`{"links":[{"interface":"eth0","addr":"10.0.0.72"}],"others":["10.0.0.73","::1",""]}`))
	f.Add([]byte(`{"links":[{"interface":"eth0","addr":"none"}]}`))
	f.Add([]byte(`{}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		n := newLocators(1, 2, 3)[0]
		err := n.receiveAnnouncement(nodeName(1), body)
		if got := n.addressOf(nodeName(1)); !got.IsValid() || err != nil && got != hostAddr(2) {
			t.Errorf("the sender is expected at %v after the error %v", got, err)
		}
		if got := n.addressOf(nodeName(2)); got != hostAddr(3) {
			t.Errorf("a third node is now expected at %v", got)
		}
		if got := len(n.hints[nodeName(1)]); got > maxAddressHints {
			t.Errorf("%d addresses of other nodes were accepted", got)
		}
	})
}
