package members

import (
	"context"
	"encoding/json"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
)

// Answers to a node that asks whether it still belongs to the cluster.
const (
	MembershipCurrent  = "member"
	MembershipRemoved  = "removed"  // no node of that name is in the cluster
	MembershipReplaced = "replaced" // another machine has joined under that name
	MembershipUnknown  = ""         // the node that was asked does not know
)

// handleMembershipQuery answers a node that asks whether it still belongs to the cluster. It asks on the stream for joins,
// because that is the only one that accepts a removed node. On the others the handshake fails without a reason
// that it could show. The request proves that the asker has the key of a node of this cluster.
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
		return MembershipRemoved // before the CA was replaced; a stranger learns nothing from that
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

// QueryMembership asks the other nodes one after the other whether this node still belongs to the cluster, and
// returns the first useful answer. dir holds the node's keys.
func QueryMembership(ctx context.Context, id *pki.Identity, dir string, conf config.Node, others []Peer) string {
	keyPEM, err := pki.ReadSecret(dir, pki.NodeKeyFile)
	if err != nil {
		return MembershipUnknown
	}
	csr, err := pki.NewCSR(keyPEM, id.Node)
	if err != nil {
		return MembershipUnknown
	}
	body, err := json.Marshal(joinRequest{Ask: queryMembership, Name: string(id.Node), CSR: csr, Cert: id.PEM(), Links: LinkAddrs(conf.Links)})
	if err != nil {
		return MembershipUnknown
	}
	id = id.WithKnownKeys(func(n ids.Node, key string) bool { // the CA may have been replaced
		return slices.ContainsFunc(others, func(p Peer) bool { return p.Name == n && p.Key == key })
	})
	for _, p := range others {
		var to []netip.AddrPort
		for _, l := range p.validLinks() {
			to = append(to, netip.AddrPortFrom(l.Addr, uint16(conf.Port)))
		}
		if len(to) == 0 || ctx.Err() != nil {
			continue
		}
		b, err := mesh.JoinCallWithIdentity(ctx, to, id, body)
		var rep joinReply
		if err == nil && json.Unmarshal(b, &rep) == nil && rep.Standing != MembershipUnknown {
			return rep.Standing
		}
	}
	return MembershipUnknown
}

const (
	removalPollInterval = time.Second
	// membershipQueryDelay is how long a node sees no leader before it asks whether it still belongs to the cluster.
	membershipQueryDelay    = 3 * time.Second
	membershipQueryInterval = 10 * time.Second
)

// RemovalDetector knows whether this node still belongs to the cluster.
type RemovalDetector struct {
	*TrustOptions
	cert       *CertManager
	mu         sync.Mutex
	membership string
}

// Run asks the other nodes whether this one was removed, when it has seen no leader for a while. An
// administrator should not have to find that out from TLS alerts.
func (rd *RemovalDetector) Run(ctx context.Context) error {
	lastLeaderSeen, lastQuery := time.Now(), time.Time{}
	wasMember := false // the log has had this node
	return cluster.Every(ctx, removalPollInterval, func() {
		s := rd.State()
		if rd.Leader() != "" && s.Node(rd.Self()) != nil {
			lastLeaderSeen, wasMember = time.Now(), true
			rd.setMembership(MembershipCurrent)
			return
		}
		removed := wasMember && s.Node(rd.Self()) == nil // the log has its removal, or a later snapshot
		if !removed && time.Since(lastLeaderSeen) < membershipQueryDelay || time.Since(lastQuery) < membershipQueryInterval {
			return
		}
		lastQuery = time.Now()
		if membership := QueryMembership(ctx, rd.cert.Identity(), rd.Dir, rd.Conf, rd.Peers.Others()); membership != MembershipUnknown {
			rd.setMembership(membership)
		}
	})
}

// setMembership stores the answer, and reports once if this node is no longer part of the cluster.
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

// Conditions reports that this node is no longer part of the cluster.
func (rd *RemovalDetector) Conditions() []plan.Condition {
	rd.mu.Lock()
	membership := rd.membership
	rd.mu.Unlock()
	if membership != MembershipRemoved && membership != MembershipReplaced {
		return nil
	}
	return []plan.Condition{{Subject: string(rd.Self()), Reason: rd.newReason(membership)}}
}

// A node whose addresses in the log are wrong cannot read the log, because nobody reaches it. So it sends the
// right ones when it asks whether it still belongs to the cluster. This path serves clusters in which some nodes run a
// version without a Locator.

// linkUpdateTimeout bounds the change of a node's addresses by the leader.
const linkUpdateTimeout = 3 * time.Second

// updateLinks makes the leader update the addresses of a node that asked, if they differ from those in the log.
func (adm *Admission) updateLinks(req joinRequest, node *state.Node) {
	if len(req.Links) == 0 || slices.Equal(req.Links, node.Links) {
		return
	}
	ctx, cancel := context.WithTimeout(adm.Context, linkUpdateTimeout)
	defer cancel()
	leader := adm.Cluster.Leader()
	if leader != adm.Cluster.Self() {
		if body, err := json.Marshal(req); err == nil && leader != "" {
			_, err = adm.Cluster.Call(ctx, leader, CallJoin, body)
			adm.Log.Info("forwarded a node's new addresses to the leader", "node", node.Name, "err", err)
		}
		return
	}
	if err := adm.proposeLinks(ctx, node, req.Links); err != nil {
		adm.Log.Warn("failed to record the new addresses of a node",
			"code", reason.LinksRefused, "node", node.Name, "links", req.Links, "err", err)
		return
	}
	adm.Log.Info("a node's addresses have changed", "node", node.Name, "links", req.Links)
}

// proposeLinks changes a node's addresses. A node that has never been up is admitted again, with its own key and a
// token for this call only.
func (adm *Admission) proposeLinks(ctx context.Context, node *state.Node, links []state.LinkAddr) error {
	if !node.Up.IsZero() {
		_, err := adm.Cluster.Propose(ctx, state.NodeLinks{Inc: node.Up, Links: links})
		return err
	}
	t, err := pki.NewToken(adm.CA().Fingerprint(), time.Minute, time.Now())
	if err != nil {
		return err
	}
	mint := state.TokenMint{Hash: t.Hash, Expires: t.Expires.UnixMilli(), By: "the node configuration of " + string(node.Name)}
	if _, err := adm.Cluster.Propose(ctx, mint); err != nil {
		return err
	}
	_, err = adm.Cluster.Propose(ctx, state.NodeAdmit{Name: node.Name, Role: node.Role, Links: links, TokenHash: t.Hash, Key: node.Key})
	return err
}

// CheckLinkChange returns why the log would refuse new addresses of this node, as far as this node knows.
func CheckLinkChange(s state.State, self ids.Node, links []state.LinkAddr) error {
	x := s.Node(self)
	if x == nil || x.Up.IsZero() {
		return nil
	}
	entry := state.Entry{At: time.Now().UnixMilli(), Cmd: state.NodeLinks{Inc: x.Up, Links: links}}
	if _, r := state.Apply(s, s.Index+1, entry); !r.OK() {
		return cluster.Refusal(r.Refused)
	}
	return nil
}
