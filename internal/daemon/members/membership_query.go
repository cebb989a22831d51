package members

import (
	"context"
	"encoding/json"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// Results of a membership query, with which a node finds out whether it still belongs to the cluster.
const (
	// MembershipCurrent means that the node belongs to the cluster.
	MembershipCurrent  = "member"
	MembershipRemoved  = "removed"  // the cluster has no node of that name
	MembershipReplaced = "replaced" // another machine has joined under that name
	MembershipUnknown  = ""         // the queried node cannot tell
)

// handleMembershipQuery tells a node whether it still belongs to the cluster. The request proves that the
// sender has the key of a node of this cluster. If the sender is still a member, the addresses in its request
// are recorded as well.
//
// The query arrives on the join stream, the only one that accepts a removed node. On the other streams the TLS
// handshake fails without a reason that the node could show to an operator.
func (adm *Admission) handleMembershipQuery(req joinRequest) string {
	leader := adm.Cluster.Leader()
	s := adm.Cluster.State()
	if leader == "" || s.Node(adm.Cluster.Self()) == nil ||
		s.Node(adm.Cluster.Self()).Key != "" && s.Node(adm.Cluster.Self()).Key != adm.Identity().KeyHash {
		return MembershipUnknown
	}
	known := func(n ids.Node, key string) bool { return s.Node(n) != nil && s.Node(n).Key == key }
	name, hash, err := adm.Identity().WithKnownKeys(known).VerifyKeyOwner(req.Cert, req.CSR)
	switch x := s.Node(name); {
	case errors.Is(err, pki.ErrWrongCluster) && s.CA.Generation > 0:
		// The node was removed before the CA was rotated. This result reveals nothing to a machine from outside
		// the cluster.
		return MembershipRemoved
	case err != nil:
		return MembershipUnknown
	case x == nil:
		return MembershipRemoved
	case x.Key != "" && x.Key != hash:
		return MembershipReplaced
	default:
		adm.updateLinks(req, x)
	}
	return MembershipCurrent
}

// QueryMembership asks the other nodes, one at a time, whether this node still belongs to the cluster. It
// returns the first result other than MembershipUnknown, if there is one. dir is the directory that holds the
// node's keys.
func QueryMembership(ctx context.Context, id *pki.Identity, dir string, conf config.Node, others []Peer) string {
	body, err := newMembershipQuery(id, dir, conf.Links)
	if err != nil {
		return MembershipUnknown
	}
	id = trustingPeers(id, others)
	for _, p := range others {
		var to []netip.AddrPort
		for _, l := range p.validLinks() {
			to = append(to, netip.AddrPortFrom(l.Addr, uint16(conf.Port)))
		}
		if len(to) == 0 || ctx.Err() != nil {
			continue
		}
		if membership, _ := decodeMembership(mesh.JoinCallWithIdentity(ctx, to, id, body)); membership != MembershipUnknown {
			return membership
		}
	}
	return MembershipUnknown
}

// newMembershipQuery returns the encoded membership query of the node whose keys are in dir.
func newMembershipQuery(id *pki.Identity, dir string, links []config.Link) ([]byte, error) {
	keyPEM, err := pki.ReadSecret(dir, pki.NodeKeyFile)
	if err != nil {
		return nil, err
	}
	csr, err := pki.NewCSR(keyPEM, id.Node)
	if err != nil {
		return nil, err
	}
	return json.Marshal(joinRequest{Ask: queryMembership, Name: string(id.Node), CSR: csr, Cert: id.PEM(), Links: LinkAddrs(links)})
}

// decodeMembership returns the result of a membership query, given the response and the error of the call.
func decodeMembership(response []byte, err error) (string, error) {
	var rep joinReply
	if err == nil {
		err = json.Unmarshal(response, &rep)
	}
	if err != nil {
		return MembershipUnknown, err
	}
	return rep.Standing, nil
}

// trustingPeers returns an identity that also accepts peers by their keys, because the CA may have been rotated.
func trustingPeers(id *pki.Identity, peers []Peer) *pki.Identity {
	return id.WithKnownKeys(func(n ids.Node, key string) bool {
		return slices.ContainsFunc(peers, func(p Peer) bool { return p.Name == n && p.Key == key })
	})
}

const (
	removalPollInterval = time.Second
	// membershipQueryDelay is how long a node must be without a leader before it sends a membership query.
	membershipQueryDelay = 3 * time.Second
	// membershipQueryInterval is the minimum time between two membership queries.
	membershipQueryInterval = 10 * time.Second
)

// RemovalDetector detects that this node has been removed from the cluster or replaced by another machine.
type RemovalDetector struct {
	*TrustOptions
	cert       *CertManager
	mu         sync.Mutex
	membership string
}

// Run sends a membership query whenever this node has had no leader for a while or has disappeared from the
// state, until ctx is canceled. This spares an administrator from having to infer the removal from TLS alerts.
func (rd *RemovalDetector) Run(ctx context.Context) error {
	lastLeaderSeen, lastQuery := time.Now(), time.Time{}
	wasMember := false // the state has contained this node
	return cluster.Every(ctx, removalPollInterval, func() {
		s := rd.State()
		if rd.Leader() != "" && s.Node(rd.Self()) != nil {
			lastLeaderSeen, wasMember = time.Now(), true
			rd.setMembership(MembershipCurrent)
			return
		}
		removed := wasMember && s.Node(rd.Self()) == nil // by a removal entry or a later snapshot
		if !removed && time.Since(lastLeaderSeen) < membershipQueryDelay || time.Since(lastQuery) < membershipQueryInterval {
			return
		}
		lastQuery = time.Now()
		if membership := QueryMembership(ctx, rd.cert.Identity(), rd.Dir, rd.Conf, rd.Peers.Others()); membership != MembershipUnknown {
			rd.setMembership(membership)
		}
	})
}

// setMembership stores the result of a query, and emits an event when the result changes to removed or
// replaced.
func (rd *RemovalDetector) setMembership(membership string) {
	rd.mu.Lock()
	prev := rd.membership
	rd.membership = membership
	rd.mu.Unlock()
	if prev != membership && (membership == MembershipRemoved || membership == MembershipReplaced) {
		rd.Tell(rd.newReason(membership))
	}
}

func (rd *RemovalDetector) newReason(membership string) reason.Reason {
	code := reason.NodeRemoved
	if membership == MembershipReplaced {
		code = reason.NodeReplaced
	}
	return reason.New(code,
		"node", string(rd.Self()),
		"cluster", rd.Conf.Cluster,
		"file", rd.Paths.ConfigPath,
		"dir", rd.Paths.StateDir,
	)
}

// Conditions returns a condition if this node no longer belongs to the cluster.
func (rd *RemovalDetector) Conditions() []plan.Condition {
	rd.mu.Lock()
	membership := rd.membership
	rd.mu.Unlock()
	if membership != MembershipRemoved && membership != MembershipReplaced {
		return nil
	}
	return []plan.Condition{{Subject: string(rd.Self()), Reason: rd.newReason(membership)}}
}
