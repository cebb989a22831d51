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
	Member   = "member"
	Removed  = "removed"  // no node of that name is in the cluster
	Replaced = "replaced" // another machine has joined under that name
	Unknown  = ""         // the node that was asked does not know
)

// standing answers a node that asks whether it still belongs to the cluster. It asks on the stream for joins,
// because that is the only one that accepts a removed node. On the others the handshake fails without a reason
// that it could show. The request proves that the asker has the key of a node of this cluster.
func (d *Admission) standing(q request) string {
	leader := d.Cluster.Leader()
	s := d.Cluster.State()
	if leader == "" || s.Node(d.Cluster.Self()) == nil ||
		s.Node(d.Cluster.Self()).Key != "" && s.Node(d.Cluster.Self()).Key != d.Identity().KeyHash {
		return Unknown
	}
	known := func(n ids.Node, key string) bool { return s.Node(n) != nil && s.Node(n).Key == key }
	name, hash, err := d.Identity().WithKnownKeys(known).VerifyKeyOwner(q.Cert, q.CSR)
	switch x := s.Node(name); {
	case errors.Is(err, pki.ErrWrongCluster) && s.CA.Generation > 0:
		return Removed // before the CA was replaced; a stranger learns nothing from that
	case err != nil:
		return Unknown
	case x == nil:
		return Removed
	case x.Key != "" && x.Key != hash:
		return Replaced
	default:
		d.relink(q, x)
	}
	return Member
}

// AskStanding asks the other nodes one after the other whether this node still belongs to the cluster, and
// returns the first useful answer. dir holds the node's keys.
func AskStanding(ctx context.Context, id *pki.Identity, dir string, conf config.Node, others []Peer) string {
	keyPEM, err := pki.ReadSecret(dir, pki.NodeKeyFile)
	if err != nil {
		return Unknown
	}
	csr, err := pki.NewCSR(keyPEM, id.Node)
	if err != nil {
		return Unknown
	}
	body, err := json.Marshal(request{Ask: askStanding, Name: string(id.Node), CSR: csr, Cert: id.PEM(), Links: LinkAddrs(conf.Links)})
	if err != nil {
		return Unknown
	}
	id = id.WithKnownKeys(func(n ids.Node, key string) bool { // the CA may have been replaced
		return slices.ContainsFunc(others, func(p Peer) bool { return p.Name == n && p.Key == key })
	})
	for _, p := range others {
		var to []netip.AddrPort
		for _, l := range p.addrs() {
			to = append(to, netip.AddrPortFrom(l.Addr, uint16(conf.Port)))
		}
		if len(to) == 0 || ctx.Err() != nil {
			continue
		}
		b, err := mesh.JoinCallWithIdentity(ctx, to, id, body)
		var rep reply
		if err == nil && json.Unmarshal(b, &rep) == nil && rep.Standing != Unknown {
			return rep.Standing
		}
	}
	return Unknown
}

const (
	standingTick = time.Second
	// standingAfter is how long a node sees no leader before it asks whether it still belongs to the cluster.
	standingAfter = 3 * time.Second
	standingAgain = 10 * time.Second
)

// Standing knows whether this node still belongs to the cluster.
type Standing struct {
	*TrustOptions
	cert   *Certificate
	mu     sync.Mutex
	stands string
}

// Follow asks the other nodes whether this one was removed, when it has seen no leader for a while. An
// administrator should not have to find that out from TLS alerts.
func (r *Standing) Follow(ctx context.Context) error {
	led, asked := time.Now(), time.Time{}
	was := false // the log has had this node
	return cluster.Every(ctx, standingTick, func() {
		s := r.State()
		if r.Leader() != "" && s.Node(r.Self()) != nil {
			led, was = time.Now(), true
			r.set(Member)
			return
		}
		gone := was && s.Node(r.Self()) == nil // the log has its removal, or a later snapshot
		if !gone && time.Since(led) < standingAfter || time.Since(asked) < standingAgain {
			return
		}
		asked = time.Now()
		if st := AskStanding(ctx, r.cert.Identity(), r.Dir, r.Conf, r.Peers.Others()); st != Unknown {
			r.set(st)
		}
	})
}

// set stores the answer, and reports once if this node is no longer part of the cluster.
func (r *Standing) set(st string) {
	r.mu.Lock()
	was := r.stands
	r.stands = st
	r.mu.Unlock()
	if was != st && (st == Removed || st == Replaced) {
		r.Tell(r.why(st))
	}
}

func (r *Standing) why(st string) reason.Reason {
	code := reason.NodeRemoved
	if st == Replaced {
		code = reason.NodeReplaced
	}
	return reason.New(code,
		"node", string(r.Self()),
		"cluster", r.Conf.Cluster,
		"file", r.Paths.ConfigPath,
		"dir", r.Paths.StateDir,
	)
}

// Conditions reports that this node is no longer part of the cluster.
func (r *Standing) Conditions() []plan.Condition {
	r.mu.Lock()
	stands := r.stands
	r.mu.Unlock()
	if stands != Removed && stands != Replaced {
		return nil
	}
	return []plan.Condition{{Subject: string(r.Self()), Reason: r.why(stands)}}
}

// A node whose addresses in the log are wrong cannot read the log, because nobody reaches it. So it sends the
// right ones when it asks whether it still belongs to the cluster. This path serves clusters in which some nodes run a
// version without a Locator.

// relinkTimeout bounds the change of a node's addresses by the leader.
const relinkTimeout = 3 * time.Second

// relink makes the leader update the addresses of a node that asked, if they differ from those in the log.
func (d *Admission) relink(q request, x *state.Node) {
	if len(q.Links) == 0 || slices.Equal(q.Links, x.Links) {
		return
	}
	ctx, cancel := context.WithTimeout(d.Context, relinkTimeout)
	defer cancel()
	leader := d.Cluster.Leader()
	if leader != d.Cluster.Self() {
		if body, err := json.Marshal(q); err == nil && leader != "" {
			_, err = d.Cluster.Call(ctx, leader, CallJoin, body)
			d.Log.Info("forwarded a node's new addresses to the leader", "node", x.Name, "err", err)
		}
		return
	}
	if err := d.setLinks(ctx, x, q.Links); err != nil {
		d.Log.Warn("failed to record the new addresses of a node",
			"code", reason.LinksRefused, "node", x.Name, "links", q.Links, "err", err)
		return
	}
	d.Log.Info("a node's addresses have changed", "node", x.Name, "links", q.Links)
}

// setLinks changes a node's addresses. A node that has never been up is admitted again, with its own key and a
// token for this call only.
func (d *Admission) setLinks(ctx context.Context, x *state.Node, links []state.LinkAddr) error {
	if !x.Up.IsZero() {
		_, err := d.Cluster.Propose(ctx, state.NodeLinks{Inc: x.Up, Links: links})
		return err
	}
	t, err := pki.NewToken(d.CA().Fingerprint(), time.Minute, time.Now())
	if err != nil {
		return err
	}
	mint := state.TokenMint{Hash: t.Hash, Expires: t.Expires.UnixMilli(), By: "the node configuration of " + string(x.Name)}
	if _, err := d.Cluster.Propose(ctx, mint); err != nil {
		return err
	}
	_, err = d.Cluster.Propose(ctx, state.NodeAdmit{Name: x.Name, Role: x.Role, Links: links, TokenHash: t.Hash, Key: x.Key})
	return err
}

// MayRelink returns why the log would refuse new addresses of this node, as far as this node knows.
func MayRelink(s state.State, self ids.Node, links []state.LinkAddr) error {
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
