package bootstrap

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/bootstrap/decide"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// callEnroll is the RPC method with which a node forwards a verified enrollment to the leader.
const callEnroll = "bootstrap-enroll"

// forwardedEnrollment is the request of callEnroll.
type forwardedEnrollment struct {
	Key string `json:"key"`
	enrollment
}

// Responder is the part of the daemon that answers machines which run picket bootstrap.
type Responder struct {
	cluster cluster.Cluster
	conf    config.Node
	now     func() time.Time
}

// NewResponder returns a Responder for the node with the given configuration, and registers its RPC handler with
// calls.
func NewResponder(c cluster.Cluster, conf config.Node, now func() time.Time, calls cluster.CallMux) *Responder {
	r := &Responder{c, conf, now}
	calls.Handle(callEnroll, func(ctx context.Context, c cluster.Call) ([]byte, error) { return nil, r.enrollOnLeader(ctx, c.Body) })
	return r
}

// Intercept returns a handler for the join stream that answers bootstrap requests, and passes all others to next.
func (r *Responder) Intercept(next mesh.JoinHandler) mesh.JoinHandler {
	return func(ctx context.Context, remote netip.AddrPort, body []byte) ([]byte, error) {
		if req, ok := decodeRequest(body); ok {
			return r.respond(ctx, req)
		}
		return next(ctx, remote, body)
	}
}

func (r *Responder) respond(ctx context.Context, req request) ([]byte, error) {
	if _, err := req.verify(ctx); err != nil {
		return nil, err
	}
	s, hasLeader := r.cluster.State(), r.cluster.Leader() != ""
	if req.Key != s.Bootstrap.ValidKey(r.now().UnixMilli()) {
		return nil, &mesh.RemoteError{Code: codeNotAccepted, Msg: explainInvalidKey(s.Bootstrap, req.Key, hasLeader)}
	}
	if len(req.Body) > 0 {
		if err := r.enroll(ctx, req); err != nil {
			return nil, err
		}
	}
	body, err := json.Marshal(decide.Member{
		Cluster:    r.conf.Cluster,
		ClusterID:  r.conf.ClusterID,
		Founding:   s.Bootstrap.Founding,
		HasLeader:  hasLeader,
		Configured: s.Revision != 0,
	})
	if err != nil {
		return nil, err
	}
	return json.Marshal(reply{Body: body, Endorsement: s.Bootstrap.Secret.Endorsement})
}

// explainInvalidKey tells a machine why its secret is not accepted, and what to do.
func explainInvalidKey(b state.Bootstrap, key string, hasLeader bool) string {
	switch {
	case slices.Contains(b.Revoked, key):
		return "the secret was revoked; use the cluster's current secret, or install a new one with picket bootstrap install on a node"
	case !hasLeader:
		return "it has no leader, so it may not know the current secret; run picket status on that node, and see \"Check the progress\" in docs/how-to/bootstrap.md"
	case b.Secret.Key == key && key != "":
		return "the secret has expired; to let this machine join, run picket bootstrap install on a node"
	case b.Secret.Key == "":
		return "its cluster has no valid bootstrap secret; to let this machine join, run picket bootstrap install on a node"
	}
	return "its cluster has a different secret; copy the current secret file to this machine"
}

// enroll has the leader accept the token of a verified request.
func (r *Responder) enroll(ctx context.Context, req request) error {
	e := forwardedEnrollment{Key: req.Key}
	if err := json.Unmarshal(req.Body, &e.enrollment); err != nil {
		return notEnrolled(err)
	}
	body, err := json.Marshal(e)
	if err != nil {
		return err
	}
	_, leader, err := cluster.CallLeader(ctx, r.cluster, r.cluster.CallIdempotent, callEnroll, body)
	var re *mesh.RemoteError
	switch {
	case leader == r.cluster.Self():
		return r.enrollOnLeader(ctx, body)
	case err != nil && !errors.As(err, &re):
		return notEnrolled(err)
	}
	return err
}

func notEnrolled(cause error) error {
	return &mesh.RemoteError{Code: codeNotEnrolled, Msg: cause.Error()}
}

// enrollOnLeader makes the token of an encoded forwardedEnrollment valid. Repeating it writes no further entry, so
// a machine that has to wait for its admission does not displace other tokens.
func (r *Responder) enrollOnLeader(ctx context.Context, body []byte) error {
	var e forwardedEnrollment
	if err := json.Unmarshal(body, &e); err != nil {
		return notEnrolled(err)
	}
	if err := r.cluster.CatchUp(ctx); err != nil {
		return notEnrolled(err)
	}
	s, now := r.cluster.State(), r.now()
	if e.Key == "" || e.Key != s.Bootstrap.ValidKey(now.UnixMilli()) { // This also keeps the command out of a log of an older format.
		return &mesh.RemoteError{Code: codeNotAccepted, Msg: explainInvalidKey(s.Bootstrap, e.Key, true)}
	}
	if err := e.checkIdentity(s); err != nil {
		return notEnrolled(err)
	}
	if i := slices.IndexFunc(s.Tokens, func(t state.Token) bool { return t.Hash == e.TokenHash }); i >= 0 {
		t, n := s.Tokens[i], s.Node(ids.Node(e.Name))
		responseWasLost := n != nil && n.Admitted == t.Used && n.Up.IsZero()
		if responseWasLost || slices.Contains(s.UsableTokens(now.UnixMilli()), t) {
			return nil
		}
		return &mesh.RemoteError{Code: codeTokenSpent, Msg: "the join token is no longer valid"}
	}
	if _, err := r.cluster.Propose(ctx, state.BootstrapToken{Key: e.Key, Hash: e.TokenHash, Expires: now.Add(config.DefaultTokenTTL).UnixMilli()}); err != nil {
		return notEnrolled(err)
	}
	return nil
}

// checkIdentity returns an error if the machine has the name of one node and the address of another, or could not
// replace the node whose name it has. Admission lets any machine take the name of a node that has not started yet,
// so two clones with one host name would otherwise displace each other.
func (e enrollment) checkIdentity(s state.State) error {
	for _, n := range s.Nodes {
		shared := slices.IndexFunc(n.Links, func(l state.LinkAddr) bool {
			return slices.ContainsFunc(e.Links, func(own state.LinkAddr) bool { return own.Addr == l.Addr })
		})
		switch sameName := string(n.Name) == e.Name; {
		case !sameName && shared >= 0:
			return fmt.Errorf("%s is the address of node %s, but this machine is named %s: to replace that node, set 'name: %s'", n.Links[shared].Addr, n.Name, e.Name, n.Name)
		case sameName && shared < 0:
			return fmt.Errorf("the cluster already has a node named %s, at %s: give this machine another host name or set 'name'; to replace that node, use its address",
				n.Name, n.Links[0].Addr)
		case sameName && n.Role != e.Role:
			return fmt.Errorf("%s is a %s of this cluster: to replace it, set 'role: %s'", n.Name, n.Role, n.Role)
		}
	}
	return nil
}
