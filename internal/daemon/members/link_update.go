package members

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// A node whose addresses in the Raft log are wrong cannot receive the log, because no other node can reach it.
// It therefore includes its correct addresses in its membership query. This path serves clusters in which some
// nodes run a version without a Locator.

// linkUpdateTimeout bounds the leader's update of a node's addresses.
const linkUpdateTimeout = 3 * time.Second

// updateLinks makes the leader record the addresses from a membership query if they differ from those in the
// Raft log.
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

// proposeLinks records new addresses for a node. A node that has never been up is admitted again instead, with
// its existing key and a token that is created only for this purpose.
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

// CheckLinkChange returns the error with which the state machine would refuse links as the new addresses of
// self, judging by the local state s.
func CheckLinkChange(s state.State, self ids.Node, links []state.LinkAddr) error {
	x := s.Node(self)
	if x == nil || x.Up.IsZero() {
		return nil
	}
	entry := state.Entry{At: time.Now().UnixMilli(), Cmd: state.NodeLinks{Inc: x.Up, Links: links}}
	if _, r := state.Apply(s, s.Index+1, entry); !r.OK() {
		return cluster.RefusalError(r.Refused)
	}
	return nil
}
