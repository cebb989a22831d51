package members

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// callAddresses is the RPC method with which two nodes exchange announcements.
const callAddresses = "addresses"

const (
	// The pause between two searches doubles from minSearchPause to maxSearchPause while nothing new is learned.
	minSearchPause = time.Second
	maxSearchPause = 5 * time.Second
	// knownAddressTimeout bounds a call to a peer at its known addresses. candidateTimeout bounds a call to any other
	// address, which always needs a handshake.
	knownAddressTimeout = 2 * time.Second
	candidateTimeout    = 6 * time.Second
	// maxAddressHints limits how many addresses of third nodes are accepted from one peer.
	maxAddressHints = 64
)

// announcement is the message with which two nodes exchange addresses.
type announcement struct {
	// Links are the sender's own addresses, from its node configuration.
	Links []state.LinkAddr `json:"links"`
	// Others are the addresses at which the sender expects the remaining nodes. The receiver uses them only as
	// hints for its search, because it trusts a node only about that node's own addresses.
	Others []netip.Addr `json:"others,omitempty"`
}

// LocatorOptions holds the dependencies of a Locator.
type LocatorOptions struct {
	cluster.Cluster
	Log   *slog.Logger
	Conf  config.Node
	Peers *Peers
	// CallAddress calls whichever admitted node answers at an address, and returns its name.
	CallAddress func(ctx context.Context, at netip.Addr, method string, body []byte) (ids.Node, []byte, error)
	// Silent returns the nodes whose heartbeats are not arriving.
	Silent func() []ids.Node
	// Changed is called when the result of Peers.Others has changed. It must not block.
	Changed func()
}

// Locator finds peers whose addresses differ from those in the Raft log. It does not need quorum, because the log
// cannot be corrected until a quorum of nodes can reach each other.
type Locator struct {
	LocatorOptions
	learned chan struct{} // signalled when another search may find more

	mu sync.Mutex
	// hints holds the addresses of third nodes that each peer has mentioned. It has an entry, possibly empty,
	// for every peer with which this process has exchanged announcements.
	hints map[ids.Node][]netip.Addr
}

// NewLocator returns a Locator and registers its RPC handler with calls.
func NewLocator(o LocatorOptions, calls cluster.CallMux) *Locator {
	l := &Locator{LocatorOptions: o, learned: make(chan struct{}, 1), hints: map[ids.Node][]netip.Addr{}}
	calls.Handle(callAddresses, func(_ context.Context, c cluster.Call) ([]byte, error) {
		if err := l.receiveAnnouncement(c.From, c.Body); err != nil {
			return nil, err
		}
		return l.encodeAnnouncement(), nil
	})
	return l
}

// Run announces this node's addresses to every peer once, and searches for as long as a peer is missing, until
// ctx is canceled.
func (l *Locator) Run(ctx context.Context) error {
	pause := minSearchPause
	return cluster.RunLoop(ctx, l.learned, func(bool) time.Duration {
		if !l.hasMissingPeer() {
			pause = minSearchPause
			return pause
		}
		l.searchForMissingPeers(ctx)
		wait := pause
		pause = min(2*pause, maxSearchPause)
		return wait
	})
}

// hasMissingPeer reports whether some peer is not sending heartbeats or has not exchanged announcements with
// this process.
func (l *Locator) hasMissingPeer() bool {
	peers, silent := l.Peers.Others(), l.Silent()
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(peers, func(p Peer) bool {
		_, exchanged := l.hints[p.Name]
		return !exchanged || slices.Contains(silent, p.Name)
	})
}

// searchForMissingPeers calls every peer at its known addresses. If one does not answer, it calls every address at which a node of
// the cluster might be.
func (l *Locator) searchForMissingPeers(ctx context.Context) {
	body := l.encodeAnnouncement()
	var names []ids.Node
	for _, p := range l.Peers.Others() {
		names = append(names, p.Name)
	}
	byName, cancel := context.WithTimeout(ctx, knownAddressTimeout)
	defer cancel()
	answered := make([]bool, len(names))
	var wg sync.WaitGroup
	for i, name := range names {
		wg.Go(func() {
			reply, err := l.Call(byName, name, callAddresses, body)
			answered[i] = l.handleReply(name, reply, err)
		})
	}
	wg.Wait()
	if !slices.Contains(answered, false) {
		return
	}
	found := func(n ids.Node) bool { i := slices.Index(names, n); return i >= 0 && answered[i] }
	byAddress, cancel := context.WithTimeout(ctx, candidateTimeout)
	defer cancel()
	for _, at := range l.candidateAddrs(found) {
		wg.Go(func() { l.handleReply(l.CallAddress(byAddress, at, callAddresses, body)) })
	}
	wg.Wait()
}

// candidateAddrs returns the addresses at which a missing peer might be: those in the node configuration, those
// that any node has or had, and those that peers have mentioned. It omits the addresses of this node and of the
// peers for which found returns true.
func (l *Locator) candidateAddrs(found func(ids.Node) bool) []netip.Addr {
	own := parseAddrs(LinkAddrs(l.Conf.Links))
	list, taken := slices.Clone(l.Conf.Peers), slices.Clone(own)
	for _, p := range l.Peers.Others() {
		if found(p.Name) {
			taken = append(taken, parseAddrs(p.Links)...)
		} else {
			list = append(list, parseAddrs(p.Links)...)
		}
	}
	for _, p := range l.Peers.recordedPeers() {
		at := parseAddrs(p.Links)
		list = append(list, at...)
		// This node has a peer's former address, so the peer may have this node's.
		if slices.ContainsFunc(at, func(a netip.Addr) bool { return slices.Contains(own, a) }) {
			list = append(list, parseAddrs(l.Peers.ownLinksFromDiskLog())...)
		}
	}
	l.mu.Lock()
	for _, others := range l.hints {
		list = append(list, others...)
	}
	l.mu.Unlock()
	slices.SortFunc(list, netip.Addr.Compare)
	return slices.DeleteFunc(slices.Compact(list), func(a netip.Addr) bool { return slices.Contains(taken, a) })
}

func (l *Locator) encodeAnnouncement() []byte {
	a := announcement{Links: LinkAddrs(l.Conf.Links)}
	for _, p := range l.Peers.Others() {
		a.Others = append(a.Others, parseAddrs(p.Links)...)
	}
	body, _ := json.Marshal(a) // strings and addresses always encode
	return body
}

// handleReply processes the outcome of a call, and reports whether the peer answered.
func (l *Locator) handleReply(from ids.Node, reply []byte, err error) bool {
	return err == nil && l.receiveAnnouncement(from, reply) == nil
}

// receiveAnnouncement validates and records the announcement of an authenticated node.
func (l *Locator) receiveAnnouncement(from ids.Node, body []byte) error {
	var a announcement
	if err := json.Unmarshal(body, &a); err != nil {
		return fmt.Errorf("read the addresses of %s: %w", from, err)
	}
	var links []config.Link
	for _, x := range a.Links {
		addr, _ := netip.ParseAddr(x.Addr) // CheckLinks rejects the zero address
		links = append(links, config.Link{Interface: x.Interface, Addr: addr.Unmap()})
	}
	if err := config.CheckLinks(links); err != nil {
		return fmt.Errorf("the addresses of %s are invalid: %w", from, err)
	}
	a.Links = LinkAddrs(links)
	a.Others = slices.DeleteFunc(a.Others, func(x netip.Addr) bool { return config.CheckPeerAddr(x) != nil })
	a.Others = a.Others[:min(len(a.Others), maxAddressHints)]
	l.recordAnnouncement(from, a)
	return nil
}

func (l *Locator) recordAnnouncement(from ids.Node, a announcement) {
	l.mu.Lock()
	hintsChanged := !slices.Equal(l.hints[from], a.Others)
	l.hints[from] = a.Others
	l.mu.Unlock()
	if l.Peers.setAnnounced(from, a.Links) {
		l.Log.Info("the addresses of a peer have changed", "node", from, "links", a.Links)
		l.Changed()
	}
	if hintsChanged {
		cluster.Wake(l.learned)
	}
}

// parseAddrs returns the valid addresses among links.
func parseAddrs(links []state.LinkAddr) []netip.Addr {
	var out []netip.Addr
	for _, l := range (Peer{Links: links}).validLinks() {
		out = append(out, l.Addr)
	}
	return out
}
