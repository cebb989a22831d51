package members

import (
	"log/slog"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat/wire"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// TrustOptions holds the dependencies that the components of a Trust share.
type TrustOptions struct {
	cluster.Cluster
	Log   *slog.Logger
	Conf  config.Node
	Paths config.Paths
	Dir   string // directory of the node's keys and certificates
	// CA, Identity and Ring are the CA, the certificate and the heartbeat keys that the node loaded at startup.
	CA       pki.CA
	Identity *pki.Identity
	Ring     pki.Ring
	Now      func() time.Time
	// Peers tracks the other nodes.
	Peers *Peers
	// Tell writes an event about this node to the daemon's log and to the event history.
	Tell func(reason.Reason)
	// UseKeys and UseIdentity make the transports use new heartbeat keys or a new certificate. They are called
	// after the new values have been saved to disk.
	UseKeys     func(...wire.Key) error
	UseIdentity func(*pki.Identity) error
	// Raft is the Raft node whose votes VoteGuard holds back. Session identifies this process.
	Raft    VoteLog
	Session uint64
	// Known compares the claim q of a starting node with what this node remembers about that node's Raft store.
	// x is the node's entry in the state, or nil if this node's state does not contain it yet.
	Known func(from ids.Node, x *state.Node, q StoreClaim) StoreMemory
	// Patience returns how long VoteGuard waits for voters that do not respond.
	Patience func() time.Duration
}

// Trust bundles the components that maintain this node's credentials and verify that it may still take part in
// the cluster.
type Trust struct {
	Authority   *CAManager
	Keys        *KeyManager
	Certificate *CertManager
	Standing    *RemovalDetector
	Votes       *VoteGuard
}

// NewTrust creates the components of a Trust and registers their RPC handlers with calls.
func NewTrust(o *TrustOptions, calls cluster.CallMux) *Trust {
	authority := &CAManager{TrustOptions: o, ca: o.CA, changed: make(chan struct{}, 1)}
	cert := &CertManager{TrustOptions: o, authority: authority, id: o.Identity}
	authority.cert = cert
	authority.registerHandlers(calls)
	t := &Trust{
		Authority:   authority,
		Keys:        &KeyManager{TrustOptions: o, authority: authority, ring: o.Ring, changed: make(chan struct{}, 1)},
		Certificate: cert,
		Standing:    &RemovalDetector{TrustOptions: o, cert: cert},
		Votes:       &VoteGuard{TrustOptions: o, cert: cert},
	}
	calls.Handle(callGetKeys, t.Keys.handleGetKeys)
	calls.Handle(CallCheckStore, t.Votes.handleCheckStore)
	return t
}
