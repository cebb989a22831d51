package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/daemon/members"
)

// reloadStepTimeout limits each step of a reload that waits for the cluster.
const reloadStepTimeout = 5 * time.Second

// ReloadTrial runs the binary that a reload would start, to test whether it could run this node, and returns
// the binary's version. logKinds is the number of kinds of entries that the Raft log may contain.
type ReloadTrial func(ctx context.Context, logKinds int) (version string, err error)

// LogTooNewMessage is the text that the trial run of every version includes in its error if it cannot read the
// cluster's Raft log. Other versions match this text, so it must not change.
const LogTooNewMessage = "is older than the one that runs"

// ReloadOptions gives a Reloader access to the node that is to be replaced.
type ReloadOptions struct {
	cluster.Cluster
	Log *slog.Logger
	// node configuration with which this process started
	Conf config.Node
	File string // path of the node configuration
	// Trial tests the binary that a reload would start. If it is nil, this process cannot be reloaded.
	Trial    ReloadTrial
	Servers  func() []core.Server
	StepDown func(ctx context.Context, to ids.Node) error
	View     func(context.Context) (core.View, error)
	Post     func(core.Event)
	Clock    func() time.Duration
	// Turn is the lock that keeps several nodes from reloading at the same time.
	Turn *reloadLock
}

// Reloader prepares a node for a reload. It succeeds at most once.
//
// A reload replaces the running program in place with the installed binary. The PID and the boot stay the same,
// but the cluster sees a new process. Running resources are left alone and adopted, as after a crash of the
// daemon (rule 5). Unlike a crash, a reload begins only after every check has passed.
type Reloader struct {
	ReloadOptions
	busy      sync.Mutex    // held during Prepare, and forever once Prepare has succeeded
	prepared  chan struct{} // closed when Prepare has succeeded
	suspended bool          // the address deadline is suspended; guarded by busy
	next      config.Node   // the node configuration of the next process; valid once prepared is closed
	// restoreRunRecord, if set, recreates the run record if it has been deleted.
	restoreRunRecord func() error
}

func newReloader(opts ReloadOptions) *Reloader {
	return &Reloader{ReloadOptions: opts, prepared: make(chan struct{})}
}

// Prepared returns a channel that is closed when the node is ready to be replaced. The caller must then close
// the node and start its successor.
func (r *Reloader) Prepared() <-chan struct{} { return r.prepared }

// Prepare checks that this process can be replaced and gets the node ready: it transfers the leadership, waits
// for the lease of the local groups to be renewed, and announces the node's new addresses to the cluster. If it
// returns an error, nothing has changed except possibly the leader.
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
			r.resumeAddressDeadline()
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
	version, err := r.Trial(ctx, state.RequiredLogKinds(max(s.Format, state.OldestWorkingFormat))) // The state may be empty.
	if err != nil && strings.Contains(err.Error(), LogTooNewMessage) {
		return control.Answer{}, control.Refused(
			"",
			"cannot reload into the installed picket binary: it "+LogTooNewMessage+" and cannot read this cluster's Raft log, so a downgrade to it is not possible",
			"install picket "+s.OldestCompatibleVersion()+" or later; the current daemon keeps running",
		)
	}
	if err != nil {
		return control.Answer{}, control.Refused(
			"",
			"cannot reload into the installed picket binary: "+err.Error(),
			"the current daemon keeps running; fix the error, then rerun: picket reload",
		)
	}
	// Check the lease first, because waiting for the lock is pointless without quorum.
	if err := r.awaitLeaseRenewal(ctx); err != nil {
		return control.Answer{}, err
	}
	if err := r.Turn.Acquire(ctx); err != nil {
		return control.Answer{}, err
	}
	if r.restoreRunRecord != nil {
		if err := r.restoreRunRecord(); err != nil {
			return control.Answer{}, control.Refused("", "a reload would stop this node's groups, because the record of running resources "+
				"was deleted and cannot be recreated: "+err.Error(), "the current daemon keeps running; fix the error, then rerun: picket reload")
		}
	}
	if err := r.checkNotFencing(); err != nil {
		return control.Answer{}, err
	}
	if err := r.suspendAddressDeadline(ctx); err != nil {
		return control.Answer{}, err
	}
	if err := r.transferLeadership(ctx); err != nil {
		return control.Answer{}, err
	}
	if err := r.awaitLeaseRenewal(ctx); err != nil {
		return control.Answer{}, err
	}
	if err := r.announceLinks(ctx, members.LinkAddrs(conf.Links)); err != nil {
		return control.Answer{}, err
	}
	done = true // The locks stay held, because this process is about to end.
	r.next = conf
	close(r.prepared)
	return control.Answer{Text: "picket " + version + " is replacing the daemon in place; this node's resources keep running"}, nil
}

// checkNewConfig returns an error if c changes a setting that a reload cannot change, or adds an address that
// this machine does not have.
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
		if !slices.Contains(current.Links, l) && !l.Addr.IsLoopback() { // lo has all of 127.0.0.0/8 without listing each address.
			added = append(added, l)
		}
	}
	if missing := members.ExplainUnusableLinks(added); len(missing) > 0 {
		return control.Refused("", missing[0],
			"first add the new address to the interface alongside the old one (ip address add), then reload, then remove the old address")
	}
	return r.checkHealthAddress(c.Health)
}

// checkHealthAddress returns an error if the health endpoint could not listen on a new address, because load balancers would
// then take the node out of service.
func (r *Reloader) checkHealthAddress(addr netip.AddrPort) error {
	if !addr.IsValid() || addr == r.Conf.Health {
		return nil
	}
	if slices.ContainsFunc([]netip.AddrPort{r.Conf.Health, r.Conf.Metrics, r.Conf.Web}, func(own netip.AddrPort) bool { return own.Port() == addr.Port() }) {
		addr = netip.AddrPortFrom(addr.Addr(), 0) // This process has the port, so only the address can be tested.
	}
	ln, err := net.Listen("tcp", addr.String())
	if err != nil {
		return control.Refused(string(reason.ListenerFails),
			fmt.Sprintf("%s: the health endpoint cannot listen on the address in 'health': %v", r.File, errors.Unwrap(err)),
			"use an address of this node with a free port, then rerun: picket reload; the daemon continues unchanged")
	}
	return ln.Close()
}

// suspendAddressDeadline waits until this node enforces no address deadline, which the next process could miss.
func (r *Reloader) suspendAddressDeadline(ctx context.Context) error {
	if s := r.State(); !s.Config.BenefitsFromAddressDeadline(r.Self()) {
		return nil
	}
	r.suspended = true
	r.Post(core.SuspendAddressDeadline{For: time.Minute})
	ctx, cancel := context.WithTimeout(ctx, reloadStepTimeout)
	defer cancel()
	for {
		if v, err := r.View(ctx); err == nil && (v.AddressDeadline == 0 || len(v.Local) == 0) {
			return nil
		}
		if !bounded.Sleep(ctx, 10*time.Millisecond) {
			return cluster.NoLeaderError()
		}
	}
}

func (r *Reloader) resumeAddressDeadline() {
	if r.suspended {
		r.suspended = false
		r.Post(core.SuspendAddressDeadline{})
	}
}

// checkNotFencing returns an error if a fence in progress depends on this process, either because it is
// executing an attempt or because it is the leader.
func (r *Reloader) checkNotFencing() error {
	s := r.State()
	for i := range s.Fences {
		f := &s.Fences[i]
		executing := slices.ContainsFunc(f.Attempts, func(a state.Attempt) bool { return a.End == 0 && a.Executor == r.Self() })
		if executing || (f.IsOpen() && r.Leads()) {
			return control.Refused(
				"",
				fmt.Sprintf("this node is currently fencing %s", f.Target.Node),
				"try again once the fence is confirmed; to see whether that requires action from you, run: picket status",
			)
		}
	}
	return nil
}

// transferLeadership hands the leadership to another node, so that the reload does not leave the cluster
// without a leader. The only voter of a cluster keeps the leadership, and so does a node of a two-node cluster
// that is continuing without its peer.
func (r *Reloader) transferLeadership(ctx context.Context) error {
	voters := 0
	for _, s := range r.Servers() {
		if s.Voter {
			voters++
		}
	}
	if v, err := r.View(ctx); !r.Leads() || voters < 2 || err == nil && v.Vote.IsInRaftConfig() && v.Vote.Held {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, reloadStepTimeout)
	defer cancel()
	err := retryTransfer(ctx, r.Cluster, r.StepDown, r.StepDown(ctx, ""))
	if err == nil {
		if awaitOtherLeader(ctx, r.Cluster, reloadStepTimeout) {
			r.Log.Info("transferred leadership before reloading", "to", r.Leader())
			return nil
		}
		err = errors.New("no other node became the leader")
	}
	return control.Unavailable(
		"",
		"this node is the leader and could not transfer leadership: "+err.Error(),
		"check picket status, and try again when another voter is healthy",
	)
}

// announceLinks announces the addresses that this node will have after the reload and waits until they are in
// the Raft log, so that the peers expect the new process there. If the addresses are not committed in time, it
// withdraws them.
func (r *Reloader) announceLinks(ctx context.Context, links []state.LinkAddr) error {
	s := r.State()
	x := s.Node(r.Self())
	if x == nil || slices.Equal(x.Links, links) {
		return nil
	}
	// Validate against the state machine first, so that a change that it would refuse is never proposed.
	swap := r.hasLostAddress() && len(members.AddressHolders(s, r.Self(), links)) > 0
	if err := members.CheckLinkChange(s, r.Self(), links); err != nil && !swap {
		return err
	}
	if swap || x.Up.IsZero() || r.Leader() == "" || !r.HearsPeers(ctx) {
		r.Log.Info("cannot announce the new addresses to the cluster now; the new process will announce them")
		return nil // The new process announces the addresses directly to each peer.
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
		if !bounded.Sleep(ctx, 10*time.Millisecond) {
			r.Post(core.SetLinks{Links: old})
			return cluster.NoLeaderError()
		}
	}
}

// hasLostAddress reports whether this machine no longer has an address with which the daemon started. If it has
// the recorded address of another node instead, the two have probably exchanged addresses, and refusing the
// reload would leave the link down.
func (r *Reloader) hasLostAddress() bool {
	links := slices.DeleteFunc(slices.Clone(r.Conf.Links), func(l config.Link) bool { return l.Addr.IsLoopback() })
	return len(members.ExplainUnusableLinks(links)) > 0
}

// awaitLeaseRenewal waits until the lease has been renewed by a request that was sent after the call. It returns
// immediately if no group on this node depends on the lease. The new process must obtain its own renewal before this lease
// expires, so it must not start with an older lease that an election has partly used up.
func (r *Reloader) awaitLeaseRenewal(ctx context.Context) error {
	start := r.Clock()
	ctx, cancel := context.WithTimeout(ctx, reloadStepTimeout)
	defer cancel()
	for {
		v, err := r.View(ctx)
		runs := slices.ContainsFunc(v.Local, func(g core.LocalGroup) bool { return g.MayRun && !g.Kept })
		if err == nil && (!runs || v.Lease != nil && v.Lease.Sent > start) {
			return nil
		}
		if !bounded.Sleep(ctx, 10*time.Millisecond) {
			return control.Unavailable(
				"",
				"this node's lease is not being renewed, so a reload could stop its resources",
				"check picket status, and try again when the cluster is healthy",
			)
		}
	}
}

// HearsPeers reports whether this node is receiving heartbeats from any peer. It also returns true if the node
// has no peers or its view is unavailable.
func (r *Reloader) HearsPeers(ctx context.Context) bool {
	v, err := r.View(ctx)
	return err != nil || len(v.Servers) == 1 ||
		slices.ContainsFunc(v.Peers, func(p heartbeat.PeerView) bool { return p.Ever && !p.Silent })
}
