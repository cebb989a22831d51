package members

import (
	"log/slog"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat/wire"
)

// TrustOptions is what NewTrust needs.
type TrustOptions struct {
	cluster.Cluster
	Log   *slog.Logger
	Conf  config.Node
	Paths config.Paths
	Dir   string // of the node's keys and certificates
	// CA, Identity and Ring are the CA, the certificate and the heartbeat keys with which the node starts.
	CA       pki.CA
	Identity *pki.Identity
	Ring     pki.Ring
	Now      func() time.Time
	// Peers are the other nodes.
	Peers *Peers
	// Tell reports something about this node in the log and in the events.
	Tell func(reason.Reason)
	// UseKeys and UseIdentity start using what has been saved.
	UseKeys     func(...wire.Key) error
	UseIdentity func(*pki.Identity) error
	// Raft is the log whose votes are held back. Session identifies this process.
	Raft    VoteLog
	Session uint64
	// Known compares the store of a starting node with what is remembered of it. x is that node in the log, nil
	// if this node's log does not have it yet.
	Known func(from ids.Node, x *state.Node, q StoreClaim) StoreMemory
	// Patience is how long to wait for voters that do not answer.
	Patience func() time.Duration
}

// Trust is how a node proves itself to the others, and whether it still belongs to them.
type Trust struct {
	Authority   *CAManager
	Keys        *KeyManager
	Certificate *CertManager
	Standing    *RemovalDetector
	Votes       *VoteGuard
}

// NewTrust also registers the answers to other nodes.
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
