// Package mesh carries all TCP traffic between picket nodes. It listens on the address of each link, uses TLS
// 1.3 for every connection, and distinguishes streams by their ALPN protocol (RFC 7301). There is no plaintext
// mode.
package mesh

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
)

// These ALPN protocols share one TCP port. ALPNRaft and ALPNCall require a certificate from both sides. With
// ALPNJoin, only the server presents one.
const (
	ALPNRaft = "picket-raft/1"
	ALPNCall = "picket-call/1"
	ALPNJoin = "picket-join/1"
)

// DefaultPort is picket's default port for both TCP and UDP.
const DefaultPort uint16 = 6940

// Rank is the heartbeat detector's assessment of a link to a peer. Links are dialed in order of rank.
type Rank int

// The ranks are listed from best to worst.
const (
	RankUp Rank = iota
	RankUnknown
	RankDead
	rankBad // TCP itself has failed on the link
)

// Link is a local NIC together with the address that picket uses on it.
type Link struct {
	// Interface is the name of the NIC. Sockets are bound to it with SO_BINDTODEVICE (see socket(7)).
	Interface string
	// Addr is the address to listen on and to dial from. It need not exist yet.
	Addr netip.Addr
	// Bits is the prefix length of the NIC's subnet. If it is 0, as it should be outside tests, the mesh
	// queries the kernel.
	Bits int
	// Name identifies the link in LinkUp, DropLink and log messages. It defaults to Interface.
	Name string
}

// PeerLink is one address of a peer. Interface is the peer's name for the NIC and is used only for display.
type PeerLink struct {
	Interface string
	Addr      netip.Addr
	// Port is the peer's port. Zero means Options.Port.
	Port uint16
}

// Options configures a Mesh. A zero duration or count selects the default that the field's comment gives.
type Options struct {
	Self     ids.Node
	Identity *pki.Identity
	Links    []Link
	Port     uint16 // the same on every link; defaults to DefaultPort
	Logger   *slog.Logger

	// LinkUp returns the rank that heartbeats give to a link to a peer. It must return quickly and be safe for
	// concurrent use. If it is nil, every link has RankUnknown.
	LinkUp func(peer ids.Node, link string) Rank
	// Admitted reports whether a node may communicate with this one. keyHash is the pki.KeyHash of the node's
	// certificate, or "" if only its name is known so far. Admitted is called for every inbound and outbound
	// handshake. If it is nil, every holder of a cluster certificate is admitted.
	Admitted func(n ids.Node, keyHash string) bool
	// MayAsk reports whether a node that Admitted rejects may still call AskMethod, through which it learns why
	// it was rejected. Such a node can make no other call and gets no Raft connection. MayAsk is optional.
	MayAsk    func(n ids.Node, keyHash string) bool
	AskMethod string
	// Known identifies the nodes whose certificates are accepted regardless of which CA signed them (see
	// pki.Identity.WithKnownKeys). It is optional.
	Known pki.KnownKeyFunc

	// OnStranger is called with the remote address when a handshake, inbound or outbound, fails because the
	// other side belongs to another cluster. It must not block. It is optional.
	OnStranger func(at netip.AddrPort)
	// ListenLater stops New from calling Listen. The kernel refuses connections until the caller does so.
	ListenLater bool
	// Network replaces the kernel's TCP sockets in tests of this module. It is nil in production.
	Network testNetwork

	// DialTimeout bounds the TCP connect on one path, not including the handshake. The default is 1 s.
	DialTimeout time.Duration
	// Stagger is the head start that a link gets before the next one is dialed in parallel. The default is 50
	// ms.
	Stagger time.Duration
	// HandshakeTimeout bounds the TLS handshake of a connection from an unknown address, counted from accept, and
	// a dial's wait for earlier handshakes over its path. Other handshakes get four times as long, because a machine
	// that is short of CPU time needs seconds. The default is 4 s.
	HandshakeTimeout time.Duration
	DeadAfter        time.Duration // DeadAfter sets TCP_USER_TIMEOUT and the keepalive interval (see tcp(7)). The default is 1 s.
	// MaxPeers limits the connections from addresses of known peers that have neither authenticated nor sent a
	// join request. The default is 64.
	MaxPeers     int
	MaxStrangers int // MaxStrangers is the same limit for all other addresses combined. The default is 256.
}

// Callers test for these errors with errors.Is.
var (
	// ErrUnknownPeer means that SetPeers has provided no address at which the node can be dialed.
	ErrUnknownPeer = errors.New("the node has no known address")
	// ErrNotAdmitted means that Options.Admitted rejects the node or its key, even if its certificate is valid.
	ErrNotAdmitted = errors.New("the node is not admitted to the cluster")
	// ErrClosed means that the mesh has been closed.
	ErrClosed = errors.New("the mesh is closed")
)

// validate checks the options and fills in the defaults.
func (o *Options) validate() error {
	if o.Identity == nil {
		return errors.New("mesh: no identity given")
	}
	if o.Identity.Node != o.Self {
		return fmt.Errorf("mesh: the certificate is for node %s, but this is node %s: use the correct key directory", o.Identity.Node, o.Self)
	}
	if len(o.Links) == 0 || len(o.Links) > maxLinks {
		return fmt.Errorf("mesh: %d links given: 1 to %d are allowed", len(o.Links), maxLinks)
	}
	seen := map[string]bool{}
	for i := range o.Links {
		l := &o.Links[i]
		if l.Name == "" {
			l.Name = l.Interface
		}
		if l.Interface == "" || !l.Addr.IsValid() || l.Addr.IsUnspecified() || l.Addr.IsMulticast() {
			return fmt.Errorf("mesh: link %q needs an interface and one of its addresses, not %q", l.Interface, l.Addr)
		}
		if seen[l.Name] {
			return fmt.Errorf("mesh: link %s is given twice", l.Name)
		}
		seen[l.Name] = true
	}
	o.setDefaults()
	return nil
}

func (o *Options) setDefaults() {
	dur := func(d *time.Duration, def time.Duration) {
		if *d <= 0 {
			*d = def
		}
	}
	num := func(n *int, def int) {
		if *n <= 0 {
			*n = def
		}
	}
	dur(&o.DialTimeout, time.Second)
	dur(&o.Stagger, 50*time.Millisecond)
	dur(&o.HandshakeTimeout, 4*time.Second)
	dur(&o.DeadAfter, time.Second)
	num(&o.MaxPeers, 64)
	num(&o.MaxStrangers, 256)
	if o.Port == 0 {
		o.Port = DefaultPort
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	o.Links = append([]Link(nil), o.Links...)
}

const (
	maxLinks = 8
	maxPeers = 64 // nodes that SetPeers keeps
)
