package members

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/state"
)

// CallJoin passes on a join request that another node received.
const CallJoin = "join"

// AdmissionLog is what Admission needs of raft.
type AdmissionLog interface {
	Bootstrap() error
	Barrier(ctx context.Context) error
	Servers() ([]raftnode.Server, uint64, error)
	RemoveServer(ctx context.Context, name ids.Node) error
}

// AdmissionOptions is what NewAdmission needs.
type AdmissionOptions struct {
	Context  context.Context // of the node's life
	Cluster  cluster.Cluster
	Raft     AdmissionLog
	Log      *slog.Logger
	Conf     config.Node
	StateDir string
	CA       func() pki.CA
	Identity func() *pki.Identity
	Ring     func() pki.Ring
	Now      func() time.Time
	Timing   func(state.State) state.Timing
	View     func(context.Context) (core.View, error)
	// Answers tries a connection to each address of a node.
	Answers func(context.Context, ids.Node) ([]mesh.ProbeResult, error)
}

// Admission lets nodes into the cluster: first its founder, then machines with a token.
type Admission struct {
	AdmissionOptions
	bootstrapped chan struct{} // closed when the log of a new cluster has its first entries
}

// NewAdmission also registers the answers to other nodes.
func NewAdmission(opts AdmissionOptions, calls cluster.CallMux) *Admission {
	adm := &Admission{AdmissionOptions: opts, bootstrapped: make(chan struct{})}
	calls.Handle(CallJoin, func(ctx context.Context, c cluster.Call) ([]byte, error) { return adm.handleJoinOnLeader(ctx, c.Body) })
	return adm
}

// HandleJoin receives a join request and lets the leader decide about it.
func (adm *Admission) HandleJoin(ctx context.Context, remote netip.AddrPort, body []byte) ([]byte, error) {
	var req joinRequest
	if json.Unmarshal(body, &req) == nil && req.Ask == queryMembership {
		return json.Marshal(joinReply{Standing: adm.handleMembershipQuery(req)})
	}
	adm.Log.Info("received a join request", "from", remote.String())
	out, leader, err := cluster.CallLeader(ctx, adm.Cluster, adm.Cluster.Call, CallJoin, body)
	var ce *mesh.CallError
	switch {
	case leader == adm.Cluster.Self():
		return adm.handleJoinOnLeader(ctx, body)
	case cluster.IsNoLeader(err):
		return nil, noLeaderError()
	case errors.As(err, &ce):
		return nil, unknownOutcomeError(err)
	}
	return out, err
}

func noLeaderError() error {
	return &mesh.RemoteError{Code: codeJoinNoLeader, Msg: "the cluster currently has no leader: try again in a few seconds"}
}

// unknownOutcomeError is the answer if this node does not know what happened.
func unknownOutcomeError(err error) error {
	return &mesh.RemoteError{
		Code: codeJoinUnknown,
		Msg:  "the cluster did not respond in time (" + err.Error() + ") and may have admitted this machine: rerun the command with the same token",
	}
}

// handleJoinOnLeader decides about a join request. One log entry uses up the token and admits the node. Only then is anything
// signed or handed out.
func (adm *Admission) handleJoinOnLeader(ctx context.Context, body []byte) ([]byte, error) {
	if !adm.WaitBootstrapped(ctx) {
		return nil, &mesh.RemoteError{
			Code: codeJoinNoLeader,
			Msg:  "the cluster is still being created: try again in a few seconds",
		}
	}
	var req joinRequest
	if err := json.Unmarshal(body, &req); err != nil {
		return nil, adm.refuseJoin(ctx, codeJoinBadRequest, req, errors.New("cannot decode the join request: use the same picket version on both nodes"))
	}
	if req.Ask == queryMembership { // from a node whose addresses in the log are wrong
		return json.Marshal(joinReply{Standing: adm.handleMembershipQuery(req)})
	}
	refuse := func(err error) error { return adm.refuseJoin(ctx, codeJoinRefused, req, err) }
	if err := checkNotRevoked(adm.Cluster.State(), pki.HashSecret(req.Secret)); err != nil {
		return nil, refuse(err)
	}
	if err := ids.CheckName("node name", req.Name); err != nil {
		return nil, refuse(err)
	}
	if err := adm.checkLogFormat(req.Format); err != nil {
		return nil, refuse(err)
	}
	// A witness behind a router is not heard either, but may still vote over TCP.
	if err := checkCommonSubnet(req.Subnets, peersExcept(adm.Cluster.State(), req.Name)); err != nil && req.Role == config.RoleMember {
		return nil, refuse(temporaryError{fmt.Errorf("%w: use --link to specify such an interface", err)})
	}
	// The signature comes first, so that a request that cannot be signed admits nobody.
	ca := adm.CA()
	cert, err := ca.SignNode(req.CSR, ids.Node(req.Name), req.Role, adm.Now(), pki.NodeLife)
	if err != nil {
		return nil, refuse(err)
	}
	key, err := pki.KeyHashPEM(cert)
	if err != nil {
		return nil, refuse(err)
	}
	admit := state.NodeAdmit{
		Name:      ids.Node(req.Name),
		Role:      state.Role(req.Role),
		Links:     req.Links,
		TokenHash: pki.HashSecret(req.Secret),
		Key:       key,
	}
	err = adm.admitNode(ctx, admit)
	var ce *control.Error
	switch {
	case errors.As(err, &ce) && ce.Class == control.ClassUnknown:
		return nil, unknownOutcomeError(err)
	case errors.As(err, &ce) && ce.Class == control.ClassUnavailable:
		return nil, noLeaderError()
	case err != nil:
		return nil, refuse(err)
	}
	rep := joinReply{Cluster: adm.Conf.Cluster, Cert: cert, CACert: ca.Cert, CAKey: ca.Key, Ring: adm.Ring()}
	s := adm.Cluster.State()
	if s.Revision != 0 {
		rep.Timing = s.Config.Timing
	}
	rep.Peers = peersExcept(s, req.Name)
	return json.Marshal(rep)
}

// peersExcept are the nodes of a cluster that a node of that name has beside it.
func peersExcept(s state.State, name string) []Peer {
	var out []Peer
	for _, x := range s.Nodes {
		if x.Name != ids.Node(name) {
			out = append(out, PeerOf(&s, &x))
		}
	}
	return out
}

// checkLogFormat refuses a machine whose program does not know the format of the log. It would stop at the first entry
// that it cannot read. The programs of formats 1 and 7 send the same request, so under format 7 both are let in.
func (adm *Admission) checkLogFormat(format int) error {
	s := adm.Cluster.State()
	if s.FormatEnabled(8) && format < s.Format {
		return fmt.Errorf("the version of picket on this machine is too old to read the cluster's Raft log: install version %s on this machine", s.Node(adm.Cluster.Self()).ProductVersion())
	}
	return nil
}

// BootstrapCluster starts the log of a new cluster, if init left a file that asks for it. Every step may be repeated after
// a crash. The file is removed at the end.
func (adm *Admission) BootstrapCluster(ctx context.Context) error {
	path := filepath.Join(adm.StateDir, bootstrapFile)
	if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) {
		close(adm.bootstrapped)
		return nil
	}
	var req bootstrapRequest
	b, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(b, &req)
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	if err := adm.Raft.Bootstrap(); err != nil && !errors.Is(err, raftnode.ErrAlreadyBootstrapped) {
		return err
	}
	for ctx.Err() == nil {
		if adm.Cluster.Leads() && adm.proposeInitialEntries(ctx, req) == nil {
			close(adm.bootstrapped)
			return os.Remove(path)
		}
		select {
		case <-ctx.Done():
		case <-time.After(50 * time.Millisecond):
		}
	}
	return nil
}

// WaitBootstrapped waits a short time until the log of a new cluster is founded. The founder is admitted without a token,
// which the log allows only while it names no node. A join or a token before that would shut the founder out of
// its own cluster for ever.
func (adm *Admission) WaitBootstrapped(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	select {
	case <-adm.bootstrapped:
		return true
	case <-ctx.Done():
		return false
	}
}

func (adm *Admission) proposeInitialEntries(ctx context.Context, req bootstrapRequest) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if err := adm.Raft.Barrier(ctx); err != nil {
		return err
	}
	s := adm.Cluster.State()
	if len(s.Nodes) == 0 && !s.FormatEnabled(state.Format) { // a new cluster has no version to go back to
		if _, err := adm.Cluster.Propose(ctx, state.Raise{To: state.Format}); err != nil {
			return err
		}
	}
	if s.Node(adm.Cluster.Self()) == nil {
		founder := state.NodeAdmit{
			Name:  adm.Cluster.Self(),
			Role:  state.Role(adm.Conf.Role),
			Links: LinkAddrs(adm.Conf.Links),
			Key:   adm.Identity().KeyHash,
		}
		if _, err := adm.Cluster.Propose(ctx, founder); err != nil {
			return err
		}
	}
	if s.Witness != req.Witness {
		if _, err := adm.Cluster.Propose(ctx, state.WitnessSet{Address: req.Witness, Operator: "picket init"}); err != nil {
			return err
		}
	}
	if len(s.Tokens) == 0 && req.TokenHash != "" {
		if _, err := adm.Cluster.Propose(ctx, state.TokenMint{Hash: req.TokenHash, Expires: req.Expires, By: "picket init"}); err != nil {
			return err
		}
	}
	return nil
}
