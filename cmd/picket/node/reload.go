// A reload replaces this process's program by what is installed now, in place: the same pid, the same
// boot, and a new process as far as the cluster is concerned. What runs is left alone and taken over, as
// after a crash of the daemon (rule 5), but nothing is begun before everything was checked.

package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/cmd/picket/members"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
)

// reloadStepTimeout bounds each of the things that a reload asks of the cluster.
const reloadStepTimeout = 5 * time.Second

// ReloadTrial runs the program that a reload would start, to see whether it could run this node, and returns
// its version.
type ReloadTrial func(ctx context.Context, logKinds int) (version string, err error)

// LogTooNewMessage is what the trial of every version says where the log is too new for it.
const LogTooNewMessage = "is older than the one that runs"

// ErrNoLauncher is what a trial says of a program that would fork services, in a process that is confined.
var ErrNoLauncher = errors.New("it would run services inside this daemon's sandbox")

// ReloadOptions is the node that is to be replaced.
type ReloadOptions struct {
	cluster.Cluster
	Log  *slog.Logger
	Conf config.Node
	File string // the node file
	// Trial tries the program that a reload would start; nil: this process cannot be reloaded.
	Trial    ReloadTrial
	Servers  func() []core.Server
	StepDown func(ctx context.Context, to ids.Node) error
	View     func(context.Context) (core.View, error)
	Post     func(core.Event)
	Clock    func() time.Duration
	// Turn keeps the reloads of several nodes apart.
	Turn *reloadLock
}

// Reloader agrees once to a reload.
type Reloader struct {
	ReloadOptions
	busy     sync.Mutex    // held while a reload is made ready, and for good once it is
	prepared chan struct{} // closed when this node is to be replaced
}

// newReloader makes one that has not agreed yet.
func newReloader(opts ReloadOptions) *Reloader {
	return &Reloader{ReloadOptions: opts, prepared: make(chan struct{})}
}

// Prepared is signalled when this node has agreed to be replaced: whoever runs it closes it and starts
// its successor.
func (r *Reloader) Prepared() <-chan struct{} { return r.prepared }

// Prepare checks that this process can be replaced and makes ready: the leadership goes elsewhere, the
// lease of what runs here is renewed, and the cluster learns the node's new addresses. On an error nothing has changed
// but, at most, who leads.
func (r *Reloader) Prepare(ctx context.Context) (control.Answer, error) {
	if r.Trial == nil {
		return control.Answer{}, control.Refused(
			"",
			"this process cannot be reloaded, because it was not started by 'picket daemon'",
			"restart it instead",
		)
	}
	if !r.busy.TryLock() {
		return control.Answer{}, control.Refused("", "a reload is already in progress", "wait for it to finish")
	}
	done := false
	defer func() {
		if !done {
			r.Turn.Release()
			r.busy.Unlock()
		}
	}()
	conf, err := config.ReadNode(r.File)
	if err != nil {
		return control.Answer{}, control.Usage("%s", err.Error())
	}
	if err := r.checkNewConfig(conf); err != nil {
		return control.Answer{}, err
	}
	s := r.State()
	version, err := r.Trial(ctx, state.LogKinds(s.Format))
	if err != nil && strings.Contains(err.Error(), LogTooNewMessage) {
		return control.Answer{}, control.Refused(
			"",
			"cannot reload into the installed picket binary: it "+LogTooNewMessage+" and cannot read this cluster's Raft log, so a downgrade to it is not possible",
			"install picket "+s.OldestVersion()+" or later; the current daemon keeps running",
		)
	}
	if errors.Is(err, ErrNoLauncher) {
		return control.Answer{}, control.Refused(
			"",
			"cannot reload into the installed picket binary in place: "+err.Error(),
			"install that version's picket.service (its package and make install do so), then restart the daemon, which moves this node's groups: systemctl daemon-reload && systemctl restart picket",
		)
	}
	if err != nil {
		return control.Answer{}, control.Refused(
			"",
			"cannot reload into the installed picket binary: "+err.Error(),
			"the current daemon keeps running; fix the error, then rerun: picket reload",
		)
	}
	if err := r.awaitRenewal(ctx); err != nil { // without a majority there is no turn to wait for
		return control.Answer{}, err
	}
	if err := r.Turn.Acquire(ctx); err != nil {
		return control.Answer{}, err
	}
	if err := r.checkNotFencing(); err != nil {
		return control.Answer{}, err
	}
	if err := r.transferLeadership(ctx); err != nil {
		return control.Answer{}, err
	}
	if err := r.awaitRenewal(ctx); err != nil {
		return control.Answer{}, err
	}
	if err := r.announceLinks(ctx, members.LinkAddrs(conf.Links)); err != nil {
		return control.Answer{}, err
	}
	done = true // never unlocked: this node ends
	close(r.prepared)
	return control.Answer{Text: "picket " + version + " is replacing the daemon in place; this node's resources keep running"}, nil
}

// checkNewConfig refuses what a reload cannot change, and addresses that this machine does not have.
func (r *Reloader) checkNewConfig(c config.Node) error {
	current := r.Conf
	for _, x := range []struct{ key, have, want, how string }{
		{"name", current.Name, c.Name, "the name is part of the node's certificate; restore the old name, then remove the node and join it again under the new name (see \"Rename a node\" in docs/how-to/nodes.md)"},
		{"cluster", current.Cluster, c.Cluster, "a cluster cannot be renamed"},
		{"cluster_id", current.ClusterID, c.ClusterID, "this value identifies the cluster; restore the old value"},
		{"role", current.Role, c.Role, "the role is fixed when a node joins; remove the node and join it again with the new role"},
		{"port", strconv.Itoa(current.Port), strconv.Itoa(c.Port), "all nodes must use the same port; stop picket on all nodes, change the port everywhere, then start them"},
	} {
		if x.have != x.want {
			return control.Usage("%s: %s is now %s, but a reload cannot change it from %s: %s", r.File, x.key, x.want, x.have, x.how)
		}
	}
	var added []config.Link
	for _, l := range c.Links {
		if !slices.Contains(current.Links, l) && !l.Addr.IsLoopback() { // lo has all of 127.0.0.0/8 without listing it
			added = append(added, l)
		}
	}
	if missing := members.MissingLinks(added); len(missing) > 0 {
		return control.Refused("", missing[0],
			"first add the new address to the interface alongside the old one (ip address add), then reload, then remove the old address")
	}
	return nil
}

// checkNotFencing refuses a reload in the middle of a fence that needs this very process.
func (r *Reloader) checkNotFencing() error {
	s := r.State()
	for i := range s.Fences {
		f := &s.Fences[i]
		executing := slices.ContainsFunc(f.Attempts, func(a state.Attempt) bool { return a.End == 0 && a.Executor == r.Self() })
		if executing || (f.Open() && r.Leads()) {
			return control.Refused(
				"",
				fmt.Sprintf("this node is currently fencing %s", f.Target.Node),
				"wait for fencing to finish (see picket fence history), then try again",
			)
		}
	}
	return nil
}

// transferLeadership hands the leadership over, so that the cluster is never without a leader. The only voter of a
// cluster keeps it, and so does one of two that goes on alone.
func (r *Reloader) transferLeadership(ctx context.Context) error {
	voters := 0
	for _, s := range r.Servers() {
		if s.Voter {
			voters++
		}
	}
	if v, err := r.View(ctx); !r.Leads() || voters < 2 || err == nil && v.Vote.IsVoter() && v.Vote.Held {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, reloadStepTimeout)
	defer cancel()
	err := r.StepDown(ctx, "")
	for err == nil {
		if leader := r.Leader(); leader != "" && leader != r.Self() {
			r.Log.Info("transferred leadership before reloading", "to", leader)
			return nil
		}
		select {
		case <-ctx.Done():
			err = errors.New("no other node became the leader")
		case <-time.After(10 * time.Millisecond):
		}
	}
	return control.Unavailable(
		"",
		"this node is the leader and could not transfer leadership: "+err.Error(),
		"check picket status, and try again when another voter is healthy",
	)
}

// announceLinks tells the cluster under which addresses this node is reached from the next moment on, and
// waits until that is in the log: the successor then finds itself expected. What the cluster does not
// take is taken back.
func (r *Reloader) announceLinks(ctx context.Context, links []state.LinkAddr) error {
	s := r.State()
	x := s.Node(r.Self())
	if x == nil || slices.Equal(x.Links, links) {
		return nil
	}
	// Asked of the state machine first: what it refuses is never proposed.
	swap := r.hasLostAddress() && len(members.AddressHolders(s, r.Self(), links)) > 0
	if err := members.CheckLinkChange(s, r.Self(), links); err != nil && !swap {
		return err
	}
	if swap || x.Up.IsZero() || r.Leader() == "" || !r.HearsPeers(ctx) {
		r.Log.Info("cannot announce the new addresses to the cluster now; the new process will announce them")
		return nil // the successor announces them directly to each peer
	}
	old := slices.Clone(x.Links)
	r.Post(core.SetLinks{Links: links})
	ctx, cancel := context.WithTimeout(ctx, reloadStepTimeout)
	defer cancel()
	for {
		s := r.State()
		if x := s.Node(r.Self()); x != nil && slices.Equal(x.Links, links) {
			return nil
		}
		select {
		case <-ctx.Done():
			r.Post(core.SetLinks{Links: old})
			return cluster.NoLeader()
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// hasLostAddress reports whether this machine no longer has an address with which the daemon started. If it has the
// recorded address of another node instead, the two have probably exchanged addresses, and refusing the reload would
// leave the link down.
func (r *Reloader) hasLostAddress() bool {
	links := slices.DeleteFunc(slices.Clone(r.Conf.Links), func(l config.Link) bool { return l.Addr.IsLoopback() })
	return len(members.MissingLinks(links)) > 0
}

// awaitRenewal waits for a grant of the lease that was asked for from now on, where something runs here. The successor
// has as long as that lasts to get a grant of its own: it must not begin with what an election has left of an older
// one.
func (r *Reloader) awaitRenewal(ctx context.Context) error {
	start := r.Clock()
	ctx, cancel := context.WithTimeout(ctx, reloadStepTimeout)
	defer cancel()
	for {
		v, err := r.View(ctx)
		runs := slices.ContainsFunc(v.Local, func(g core.LocalGroup) bool { return g.MayRun })
		if err == nil && (!runs || v.Lease != nil && v.Lease.Sent > start) {
			return nil
		}
		select {
		case <-ctx.Done():
			return control.Unavailable(
				"",
				"this node's lease is not being renewed, so a reload could stop its resources",
				"check picket status, and try again when the cluster is healthy",
			)
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// HearsPeers reports whether this node hears any other, or whether there is none.
func (r *Reloader) HearsPeers(ctx context.Context) bool {
	v, err := r.View(ctx)
	return err != nil || len(v.Servers) == 1 ||
		slices.ContainsFunc(v.Peers, func(p heartbeat.PeerView) bool { return p.Ever && !p.Silent })
}
