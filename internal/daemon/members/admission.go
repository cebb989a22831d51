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
	"slices"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat/udp"
	"github.com/picket-ha/picket/heartbeat/wire"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/cluster"
)

// CallJoin is the RPC method with which a node forwards a join request to the leader.
const CallJoin = "join"

// AdmissionLog is the part of the Raft node that Admission uses.
type AdmissionLog interface {
	Bootstrap() error
	Barrier(ctx context.Context) error
	Servers() ([]raftnode.Server, uint64, error)
	RemoveServer(ctx context.Context, name ids.Node) error
}

// AdmissionOptions holds the dependencies of an Admission.
type AdmissionOptions struct {
	Context  context.Context // canceled when the node shuts down
	Cluster  cluster.Cluster
	Raft     AdmissionLog
	Log      *slog.Logger
	Conf     config.Node
	StateDir string
	// CA, Identity and Ring return the current CA, this node's current certificate and its current heartbeat
	// keys.
	CA       func() pki.CA
	Identity func() *pki.Identity
	Ring     func() pki.Ring
	Now      func() time.Time
	// Timing returns the timing settings that apply in the given state.
	Timing func(state.State) state.Timing
	// View returns this node's current view of the cluster.
	View func(context.Context) (core.View, error)
	// Answers probes each address of a node by trying to connect to it.
	Answers func(context.Context, ids.Node) ([]mesh.ProbeResult, error)
	// TestEcho tests UDP between the links of this node and those of a joining machine.
	TestEcho func(context.Context, wire.EchoNonce, []udp.Link) []udp.EchoResult
}

// Admission adds nodes to the cluster: first the node that created the cluster, and then machines that present
// a join token.
type Admission struct {
	AdmissionOptions
	// bootstrapped is closed once the Raft log has its initial entries, or at startup if this node has no
	// cluster to bootstrap.
	bootstrapped chan struct{}
}

// NewAdmission returns an Admission and registers its handlers with calls.
func NewAdmission(opts AdmissionOptions, calls cluster.CallMux) *Admission {
	adm := &Admission{AdmissionOptions: opts, bootstrapped: make(chan struct{})}
	calls.Handle(CallJoin, func(ctx context.Context, c cluster.Call) ([]byte, error) { return adm.handleJoinOnLeader(ctx, c.Body) })
	calls.Handle(callEchoTest, adm.handleEchoTest)
	return adm
}

// HandleJoin serves a request on the join stream. It answers a membership query locally, and passes a join
// request to the leader, which decides whether to admit the machine.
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
		out, err = adm.handleJoinOnLeader(ctx, body)
	case cluster.IsNoLeader(err):
		return nil, noLeaderError()
	case errors.As(err, &ce):
		return nil, unknownOutcomeError(err)
	}
	if err != nil {
		return nil, err
	}
	return addRequestSource(out, remote.Addr())
}

// noLeaderError returns the error for a join that had no effect because there is no leader. The joining machine
// retries it.
func noLeaderError() error {
	return &mesh.RemoteError{Code: codeJoinNoLeader, Msg: "the cluster currently has no leader: try again in a few seconds"}
}

// unknownOutcomeError returns the error for a join when this node cannot tell whether the machine was admitted.
func unknownOutcomeError(err error) error {
	return &mesh.RemoteError{
		Code: codeJoinUnknown,
		Msg:  "the cluster did not respond in time (" + err.Error() + ") and may have admitted this machine: rerun the command with the same token",
	}
}

// handleJoinOnLeader validates a join request and admits the machine. A single log entry consumes the token and
// admits the node. The certificate and the cluster's secrets are handed out only after that entry is committed.
func (adm *Admission) handleJoinOnLeader(ctx context.Context, body []byte) ([]byte, error) {
	if !adm.WaitBootstrapped(ctx) {
		return nil, &mesh.RemoteError{
			Code: codeJoinNoLeader,
			Msg:  "the cluster is still being created: try again in a few seconds",
		}
	}
	var req joinRequest
	if err := json.Unmarshal(body, &req); err != nil {
		return nil, adm.refuseJoinAndRevokeToken(ctx, codeJoinBadRequest, req, errors.New("cannot decode the join request: use the same picket version on both nodes"))
	}
	if req.Ask == queryMembership { // forwarded by updateLinks for a node whose recorded addresses are wrong
		return json.Marshal(joinReply{Standing: adm.handleMembershipQuery(req)})
	}
	refuse := func(err error) error { return adm.refuseJoinAndRevokeToken(ctx, codeJoinRefused, req, err) }
	if err := checkNotRevoked(adm.Cluster.State(), pki.HashSecret(req.Secret)); err != nil {
		return nil, refuse(err)
	}
	if err := ids.CheckName("node name", req.Name); err != nil {
		return nil, refuse(err)
	}
	if err := adm.checkLogFormat(req.Format); err != nil {
		return nil, refuse(err)
	}
	tested := adm.testPaths(ctx, req)
	if slices.ContainsFunc(tested, testedNode.isUnreachable) {
		adm.Log.Warn("refused a join request", "code", reason.JoinRefused, "why", "heartbeats cannot pass between "+req.Name+" and every running node")
		return json.Marshal(joinReply{NoPath: true, Tested: tested})
	}
	// Sign before proposing, so that a request that cannot be signed does not admit a node.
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
	rep := joinReply{Cluster: adm.Conf.Cluster, Cert: cert, CACert: ca.Cert, CAKey: ca.Key, Ring: adm.Ring(), Tested: tested}
	s := adm.Cluster.State()
	if s.Revision != 0 {
		rep.Timing = s.Config.Timing
	}
	rep.Peers = peersExcept(s, req.Name)
	return json.Marshal(rep)
}

// peersExcept returns all nodes of s except the one with the given name.
func peersExcept(s state.State, name string) []Peer {
	var out []Peer
	for _, x := range s.Nodes {
		if x.Name != ids.Node(name) {
			out = append(out, PeerOf(&s, &x))
		}
	}
	return out
}

// checkLogFormat returns an error if a machine that supports log formats up to format cannot read the cluster's
// Raft log. Such a node would stop at the first entry that it cannot decode.
func (adm *Admission) checkLogFormat(format int) error {
	s := adm.Cluster.State()
	if format < s.Format {
		return fmt.Errorf("the version of picket on this machine is too old to read the cluster's Raft log: install version %s on this machine", s.Node(adm.Cluster.Self()).ProductVersion())
	}
	return nil
}

// BootstrapCluster initializes the Raft log of a new cluster if Init left bootstrapFile in the state directory,
// and otherwise returns at once. Every step is safe to repeat after a crash, and the file is removed last.
func (adm *Admission) BootstrapCluster(ctx context.Context) error {
	path := filepath.Join(adm.StateDir, bootstrapFile)
	req, err := readBootstrapRequest(adm.StateDir)
	if err != nil {
		return err
	}
	if req == nil {
		close(adm.bootstrapped)
		return nil
	}
	if err := adm.Raft.Bootstrap(); err != nil && !errors.Is(err, raftnode.ErrAlreadyBootstrapped) {
		return err
	}
	for ctx.Err() == nil {
		if adm.Cluster.Leads() && adm.proposeInitialEntries(ctx, *req) == nil {
			close(adm.bootstrapped)
			return os.Remove(path)
		}
		bounded.Sleep(ctx, 50*time.Millisecond)
	}
	return nil
}

// CheckBootstrapRequest returns the error with which BootstrapCluster would refuse the request in stateDir.
func CheckBootstrapRequest(stateDir string) error {
	_, err := readBootstrapRequest(stateDir)
	return err
}

// readBootstrapRequest returns the request that Init has saved, or nil if there is none.
func readBootstrapRequest(stateDir string) (*bootstrapRequest, error) {
	path := filepath.Join(stateDir, bootstrapFile)
	b, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	req := &bootstrapRequest{}
	if err == nil {
		err = json.Unmarshal(b, req)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	return req, nil
}

// WaitBootstrapped waits up to five seconds for BootstrapCluster to write the initial log entries, and reports
// whether it has.
//
// The first node is admitted without a token, which the state machine allows only while the cluster has no
// nodes. A join or a token that was processed earlier would lock the first node out of its own cluster
// permanently.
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

// proposeInitialEntries proposes the entries of a new cluster that the state does not show yet: the log format,
// the admission of this node, the witness and the first join token.
func (adm *Admission) proposeInitialEntries(ctx context.Context, req bootstrapRequest) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if err := adm.Raft.Barrier(ctx); err != nil {
		return err
	}
	s := adm.Cluster.State()
	if len(s.Nodes) == 0 && !s.FormatEnabled(state.Format) { // a new cluster never needs to downgrade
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
