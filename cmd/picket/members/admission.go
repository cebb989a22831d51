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
	founded chan struct{} // closed when the log of a new cluster has its first entries
}

// NewAdmission also registers the answers to other nodes.
func NewAdmission(h AdmissionOptions, calls cluster.CallMux) *Admission {
	d := &Admission{AdmissionOptions: h, founded: make(chan struct{})}
	calls.Handle(CallJoin, func(ctx context.Context, c cluster.Call) ([]byte, error) { return d.admit(ctx, c.Body) })
	return d
}

// Join receives a join request and lets the leader decide about it.
func (d *Admission) Join(ctx context.Context, remote netip.AddrPort, body []byte) ([]byte, error) {
	var q request
	if json.Unmarshal(body, &q) == nil && q.Ask == askStanding {
		return json.Marshal(reply{Standing: d.standing(q)})
	}
	d.Log.Info("received a join request", "from", remote.String())
	out, leader, err := cluster.CallLeader(ctx, d.Cluster, d.Cluster.Call, CallJoin, body)
	var ce *mesh.CallError
	switch {
	case leader == d.Cluster.Self():
		return d.admit(ctx, body)
	case cluster.IsNoLeader(err):
		return nil, joinLater()
	case errors.As(err, &ce):
		return nil, joinMaybe(err)
	}
	return out, err
}

func joinLater() error {
	return &mesh.RemoteError{Code: joinNoLeader, Msg: "the cluster currently has no leader: try again in a few seconds"}
}

// joinMaybe is the answer if this node does not know what happened.
func joinMaybe(err error) error {
	return &mesh.RemoteError{
		Code: joinUnknown,
		Msg:  "the cluster did not respond in time (" + err.Error() + ") and may have admitted this machine: rerun the command with the same token",
	}
}

// admit decides about a join request. One log entry uses up the token and admits the node. Only then is anything
// signed or handed out.
func (d *Admission) admit(ctx context.Context, body []byte) ([]byte, error) {
	if !d.Founded(ctx) {
		return nil, &mesh.RemoteError{
			Code: joinNoLeader,
			Msg:  "the cluster is still being created: try again in a few seconds",
		}
	}
	var q request
	if err := json.Unmarshal(body, &q); err != nil {
		return nil, d.refuse(ctx, joinBad, q, errors.New("cannot decode the join request: use the same picket version on both nodes"))
	}
	if q.Ask == askStanding { // from a node whose addresses in the log are wrong
		return json.Marshal(reply{Standing: d.standing(q)})
	}
	bad := func(err error) error { return d.refuse(ctx, joinRefused, q, err) }
	if err := checkNotEnded(d.Cluster.State(), pki.HashSecret(q.Secret)); err != nil {
		return nil, bad(err)
	}
	if err := ids.CheckName("node name", q.Name); err != nil {
		return nil, bad(err)
	}
	if err := d.readsLog(q.Format); err != nil {
		return nil, bad(err)
	}
	// A witness behind a router is not heard either, but may still vote over TCP.
	if err := checkCommonSubnet(q.Subnets, peersBut(d.Cluster.State(), q.Name)); err != nil && q.Role == config.RoleMember {
		return nil, bad(notYet{fmt.Errorf("%w: use --link to specify such an interface", err)})
	}
	// The signature comes first, so that a request that cannot be signed admits nobody.
	ca := d.CA()
	cert, err := ca.SignNode(q.CSR, ids.Node(q.Name), q.Role, d.Now(), pki.NodeLife)
	if err != nil {
		return nil, bad(err)
	}
	key, err := pki.KeyHashPEM(cert)
	if err != nil {
		return nil, bad(err)
	}
	admit := state.NodeAdmit{
		Name:      ids.Node(q.Name),
		Role:      state.Role(q.Role),
		Links:     q.Links,
		TokenHash: pki.HashSecret(q.Secret),
		Key:       key,
	}
	err = d.admitNode(ctx, admit)
	var ce *control.Error
	switch {
	case errors.As(err, &ce) && ce.Class == control.ClassUnknown:
		return nil, joinMaybe(err)
	case errors.As(err, &ce) && ce.Class == control.ClassUnavailable:
		return nil, joinLater()
	case err != nil:
		return nil, bad(err)
	}
	rep := reply{Cluster: d.Conf.Cluster, Cert: cert, CACert: ca.Cert, CAKey: ca.Key, Ring: d.Ring()}
	s := d.Cluster.State()
	if s.Revision != 0 {
		rep.Timing = s.Config.Timing
	}
	rep.Peers = peersBut(s, q.Name)
	return json.Marshal(rep)
}

// peersBut are the nodes of a cluster that a node of that name has beside it.
func peersBut(s state.State, name string) []Peer {
	var out []Peer
	for _, x := range s.Nodes {
		if x.Name != ids.Node(name) {
			out = append(out, PeerOf(&s, &x))
		}
	}
	return out
}

// readsLog refuses a machine whose program does not know the format of the log. It would stop at the first entry
// that it cannot read. The programs of formats 1 and 7 send the same request, so under format 7 both are let in.
func (d *Admission) readsLog(format int) error {
	s := d.Cluster.State()
	if s.FormatEnabled(8) && format < s.Format {
		return fmt.Errorf("the version of picket on this machine is too old to read the cluster's Raft log: install version %s on this machine", s.Node(d.Cluster.Self()).ProductVersion())
	}
	return nil
}

// Found starts the log of a new cluster, if init left a file that asks for it. Every step may be repeated after
// a crash. The file is removed at the end.
func (d *Admission) Found(ctx context.Context) error {
	path := filepath.Join(d.StateDir, foundFile)
	if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) {
		close(d.founded)
		return nil
	}
	var f bootstrapRequest
	b, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(b, &f)
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	if err := d.Raft.Bootstrap(); err != nil && !errors.Is(err, raftnode.ErrAlreadyBootstrapped) {
		return err
	}
	for ctx.Err() == nil {
		if d.Cluster.Leads() && d.foundOnce(ctx, f) == nil {
			close(d.founded)
			return os.Remove(path)
		}
		select {
		case <-ctx.Done():
		case <-time.After(50 * time.Millisecond):
		}
	}
	return nil
}

// Founded waits a short time until the log of a new cluster is founded. The founder is admitted without a token,
// which the log allows only while it names no node. A join or a token before that would shut the founder out of
// its own cluster for ever.
func (d *Admission) Founded(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	select {
	case <-d.founded:
		return true
	case <-ctx.Done():
		return false
	}
}

func (d *Admission) foundOnce(ctx context.Context, f bootstrapRequest) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if err := d.Raft.Barrier(ctx); err != nil {
		return err
	}
	s := d.Cluster.State()
	if len(s.Nodes) == 0 && !s.FormatEnabled(state.Format) { // a new cluster has no version to go back to
		if _, err := d.Cluster.Propose(ctx, state.Raise{To: state.Format}); err != nil {
			return err
		}
	}
	if s.Node(d.Cluster.Self()) == nil {
		founder := state.NodeAdmit{
			Name:  d.Cluster.Self(),
			Role:  state.Role(d.Conf.Role),
			Links: LinkAddrs(d.Conf.Links),
			Key:   d.Identity().KeyHash,
		}
		if _, err := d.Cluster.Propose(ctx, founder); err != nil {
			return err
		}
	}
	if s.Witness != f.Witness {
		if _, err := d.Cluster.Propose(ctx, state.WitnessSet{Address: f.Witness, Operator: "picket init"}); err != nil {
			return err
		}
	}
	if len(s.Tokens) == 0 && f.TokenHash != "" {
		if _, err := d.Cluster.Propose(ctx, state.TokenMint{Hash: f.TokenHash, Expires: f.Expires, By: "picket init"}); err != nil {
			return err
		}
	}
	return nil
}
