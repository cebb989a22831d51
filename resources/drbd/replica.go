package drbd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/internal/drbdtool"
	"github.com/picket-ha/picket/resources/kind"
)

const (
	// retryDelay is the time between two attempts to attach or connect. configReloadInterval is how often
	// DRBD's files are reread while they are valid.
	retryDelay           = 3 * time.Second
	configReloadInterval = time.Minute
	// connectGrace is the time that a resource has to connect to its peers before it may be promoted without
	// them. DRBD tries to connect every 10 s.
	connectGrace = 15 * time.Second
	// commitTimeout limits a wait for the Raft log. If it expires, writes stay suspended and the next Tend
	// tries again.
	commitTimeout = 5 * time.Second
	// promoteRetryLimit is how long a promotion waits for DRBD to notice that the old primary is dead. It also
	// limits the retries of emptyActivityLog.
	promoteRetryLimit = 30 * time.Second
)

// replica is this node's replica of a DRBD resource.
type replica struct {
	name    string
	cluster resources.Cluster
	shadow  bool
	conf    atomic.Pointer[config] // atomic because Answer also reads it

	isProof bool // the group has "proof: replication"
	// confirmed holds the epoch whose primary has confirmed that it waits for this secondary. It must be forgotten before any
	// command that may attach the disk or disconnect gracefully.
	confirmed memo
	// mayBeAhead holds a deposed owner from which this node could not detach, until the two have compared their data.
	mayBeAhead memo
	fakeTools  func(args []string) (string, error) // replaces drbd-utils in tests

	configErr                             error  // why DRBD's files are unreadable or unsafe
	appliedConfig                         string // the config text that the kernel is known to use
	adjustErr                             error  // result of the last "drbdadm adjust"
	configReadAt, lastAttemptAt, raisedAt time.Time
	announcedLoss                         uint64 // Behind.Since of the last announced discard
	stopWatching                          context.CancelFunc

	suspendedSince    time.Time         // when writes were first seen suspended, or the last attempt to resume them
	excludedForResume map[ids.Node]bool // healthy peers that resumeIO has removed from the in-sync set
}

var (
	_ resources.Replica  = (*replica)(nil)
	_ resources.Answerer = (*replica)(nil)
	_ resources.Examiner = (*replica)(nil)
)

func newReplica(c state.ResourceConfig, on kind.Node) (*replica, error) {
	var o options
	if err := c.Other.DecodeOptions(&o); err != nil {
		return nil, err
	}
	r := &replica{name: o.Name, cluster: on.Cluster, shadow: on.Shadow, excludedForResume: map[ids.Node]bool{}}
	r.conf.Store(&config{})
	r.isProof = c.IsFencedByReplication()
	if on.RunDir != "" {
		r.mayBeAhead = memo(filepath.Join(on.RunDir, "drbd-ahead", o.Name))
		r.confirmed = memo(filepath.Join(on.RunDir, "drbd-confirmed", o.Name))
	}
	return r, nil
}

func (r *replica) Describe() string { return "DRBD resource " + r.name }

// Close stops watching DRBD's events. It does not change the resource.
func (r *replica) Close() error {
	if r.stopWatching != nil {
		r.stopWatching()
	}
	return nil
}

// Examine checks that drbd-utils and the kernel module are present, and that DRBD's configuration cannot lose
// writes.
func (r *replica) Examine(ctx context.Context) *resources.Obstacle {
	c, err := r.readConfig(ctx)
	if err != nil {
		losesWrites := c.text != "" // picket does not promote such a replica, but DRBD itself may.
		return &resources.Obstacle{Text: err.Error(), Sure: !r.shadow && ctx.Err() == nil, Works: r.shadow && losesWrites, Unsafe: !r.shadow && losesWrites}
	}
	version, _ := readModuleVersion()
	if warning := cmp.Or(c.quorumWarning(r.name), version.warning); warning != "" {
		return &resources.Obstacle{Works: true, Text: warning}
	}
	if isServiceEnabled() {
		return &resources.Obstacle{Works: true, Text: "drbd.service delays every boot until the peers are reachable: " +
			"run 'systemctl disable drbd'"}
	}
	return nil
}

// readStatusSnapshot reads the kernel's status and combines it with v, which the caller has obtained beforehand.
func (r *replica) readStatusSnapshot(ctx context.Context, v resources.View) (s snapshot, err error) {
	s = snapshot{view: v, conf: *r.conf.Load(), name: r.name, justRaised: time.Since(r.raisedAt) < connectGrace}
	if s.status, err = r.readStatus(ctx); err != nil || s.disk != diskInconsistent && (v.Founded || !s.hasGoodData()) {
		return s, err
	}
	text, err := r.run(ctx, "drbdadm", "get-gi", r.name)
	if err == nil {
		s.origin, err = parseCurrentUUIDs(text)
	}
	return s, err
}

// reloadConfig rereads DRBD's files. If they are unreadable, it keeps the previous configuration, whose host
// list is still needed.
func (r *replica) reloadConfig(ctx context.Context) {
	c, err := r.readConfig(ctx)
	if r.configErr, r.configReadAt = err, time.Now(); c.text != "" {
		r.conf.Store(&c)
	}
}

// runDrbdadmAdjust runs "drbdadm adjust", which brings the resource up and applies DRBD's files to the kernel. While the
// resource must stay disconnected, it only brings it up.
func (r *replica) runDrbdadmAdjust(ctx context.Context, s snapshot) error {
	r.lastAttemptAt = time.Now()
	if mustStayDisconnected(s.view) {
		r.adjustErr = nil
		if !s.up {
			r.appliedConfig, r.adjustErr = "", r.raiseDisconnected(ctx)
		}
		return r.adjustErr
	}
	if !s.up {
		r.raisedAt, r.appliedConfig = r.lastAttemptAt, ""
	}
	needed, err := r.prepareAdjust(ctx, s)
	if errors.Is(err, errAdjustDeferred) {
		return err
	}
	if needed && err == nil {
		err = r.runDrbdadm(ctx, "adjust")
	}
	r.adjustErr = err
	if err == nil {
		r.appliedConfig = r.conf.Load().text
	}
	return err
}

// Tend keeps the resource up and connected. On the owner, it also maintains the in-sync set.
func (r *replica) Tend(ctx context.Context, v resources.View) resources.ReplicaStatus {
	if r.stopWatching == nil {
		var watch context.Context
		watch, r.stopWatching = context.WithCancel(context.Background())
		go r.watchEvents(watch)
	}
	if since := time.Since(r.configReadAt); since > configReloadInterval || r.configErr != nil && since > retryDelay {
		r.reloadConfig(ctx)
	}
	s, err := r.readStatusSnapshot(ctx, v)
	if err == nil && !r.shadow {
		s, err = r.reconcile(ctx, s)
	}
	if err != nil {
		return resources.ReplicaStatus{Is: state.CopyFailed, Why: err.Error(), Primary: s.primary}
	}
	c := s.replicaStatus()
	if err := cmp.Or(r.configErr, r.adjustErr); err != nil && !r.shadow && (c.Is != state.CopyLost || !s.primary) {
		c.Is, c.Why = state.CopyFailed, err.Error()
	}
	if !r.shadow {
		r.tendProof(ctx, s, &c)
		r.awaitComparison(s, &c)
		// The report is about the epoch of v, and s may have a newer view.
		c.Detached = c.Detached && s.view.Epoch == v.Epoch
	}
	return c
}

// reconcile performs the actions that are due, and returns a new snapshot if it has adjusted or connected the
// resource.
func (r *replica) reconcile(ctx context.Context, s snapshot) (snapshot, error) {
	v := s.view
	if host, err := os.Hostname(); err == nil && host != s.hostName(v.Self) {
		if err := r.cluster.SetAttribute(ctx, v.Self, hostAttribute, true, &host); err != nil {
			return s, err
		}
	}
	if v.Owner == v.Self && s.primary {
		// The next call retries. Meanwhile, the status shows the in-sync set and that writes are suspended.
		_ = r.updateInSyncSet(ctx, s)
	}
	if v.Deposed {
		r.raisedAt = time.Now() // connectGrace begins when the resource may connect.
	}
	if v.Passive || r.configErr != nil || time.Since(r.lastAttemptAt) < retryDelay {
		return s, nil
	}
	switch {
	case !s.up || r.appliedConfig != s.conf.text:
		_ = r.runDrbdadmAdjust(ctx, s) // The error is kept in r.adjustErr.
	case mustStayDisconnected(v):
		return s, nil
	case len(s.links) < len(s.conf.hosts)-1 || slices.ContainsFunc(s.links, func(l link) bool { return l.connection == "StandAlone" }):
		r.reconnectPeers(ctx, s)
	default:
		return s, nil
	}
	return r.readStatusSnapshot(ctx, r.cluster.View())
}

// reconnectPeers makes DRBD connect to its peers again. DRBD stops reconnecting only if it cannot reconcile the data.
func (r *replica) reconnectPeers(ctx context.Context, s snapshot) {
	r.lastAttemptAt = time.Now()
	args := []string{"connect"}
	if s.mayDiscardData() {
		args = append(args, "--discard-my-data")
		if since := s.view.Node(s.view.Self).Behind.Since; r.announcedLoss != since {
			r.announcedLoss = since
			r.cluster.Tell(reason.New(reason.CopyAnew, "node", string(s.view.Self), "resource", string(resourceID(r.name)),
				"how", "from "+string(s.view.Owner), "cost", "the writes that this replica made after the two were disconnected "+
					"are discarded"))
		}
	}
	// DRBD 9 reports an error for connections that already exist. The next snapshot shows the outcome.
	_ = r.runDrbdadm(ctx, args...)
}

// Halt takes a secondary down. It fails if the resource is the primary.
func (r *replica) Halt(ctx context.Context) error {
	s, err := r.readStatus(ctx)
	if err != nil || !s.up || r.shadow {
		return err
	}
	if s.primary {
		return fmt.Errorf("%s is the primary", r.name)
	}
	if err := r.confirmed.forget(); err != nil {
		return err
	}
	r.lastAttemptAt = time.Time{}
	_, err = r.run(ctx, "drbdsetup", "down", r.name)
	return err
}

// Start promotes the resource. It returns once the in-sync set contains no node that would miss a write.
func (r *replica) Start(ctx context.Context, _ ids.Epoch, adopt bool) error {
	if r.shadow {
		return r.Monitor(ctx)
	}
	r.reloadConfig(ctx)
	s, err := r.readStatusSnapshot(ctx, r.cluster.View())
	if err != nil || adopt && s.primary {
		return err
	}
	if r.configErr != nil {
		return r.configErr
	}
	if !s.up || r.appliedConfig != s.conf.text {
		if err := r.runDrbdadmAdjust(ctx, s); err != nil {
			return err
		}
	}
	if err := r.promote(ctx); err != nil {
		return err
	}
	if s, err = r.readStatusSnapshot(ctx, r.cluster.View()); err != nil {
		return err
	}
	if err := r.updateInSyncSet(ctx, s); err != nil {
		return err
	}
	if version, _ := readModuleVersion(); version.isV9 {
		return r.emptyActivityLog(ctx, s)
	}
	return nil
}

// emptyActivityLog makes DRBD 9 drop the extents that it recorded only in memory while it was a secondary.
// Writes to those extents would not be resynchronized after a crash (see DESIGN.md). Changing the size of the
// activity log empties it, but DRBD refuses the change during any I/O.
func (r *replica) emptyActivityLog(ctx context.Context, s snapshot) error {
	size := "101"
	if slices.Contains(s.conf.options["al-extents"], size) {
		size = "102"
	}
	for begin := time.Now(); ; bounded.Sleep(ctx, 50*time.Millisecond) { // Retry, because udev reads from a new primary.
		var err error
		for _, minor := range s.minors {
			_, refused := r.run(ctx, "drbdsetup", "disk-options", minor, "--al-extents="+size)
			err = cmp.Or(err, refused)
		}
		adjustErr := r.runDrbdadmAdjust(ctx, s) // This restores the configured options, so it runs even after an error.
		err = cmp.Or(err, adjustErr)
		if err == nil || ctx.Err() != nil || time.Since(begin) > promoteRetryLimit {
			return err
		}
	}
}

// promote makes the resource the primary. It retries while DRBD may not yet have noticed that a peer is dead.
func (r *replica) promote(ctx context.Context) error {
	for begin := time.Now(); ; bounded.Sleep(ctx, 200*time.Millisecond) {
		s, err := r.readStatusSnapshot(ctx, r.cluster.View())
		switch {
		case err != nil:
			return err
		case !s.view.Node(s.view.Self).Complete:
			return fmt.Errorf("%s may lack acknowledged writes of %s", s.view.Self, r.name)
		case s.needsForcedPromotion():
			err = r.runDrbdadm(ctx, "primary", "--force")
		case s.hasGoodData():
			err = r.runDrbdadm(ctx, "primary")
		default:
			return errors.New(s.replicaStatus().Why)
		}
		if err == nil || time.Since(begin) > promoteRetryLimit || !slices.ContainsFunc(s.links, func(l link) bool { return !l.isDisconnected() }) {
			return err
		}
	}
}

// Stop demotes the resource. It runs the demotion even on a secondary, because that waits for a promotion that
// is still in progress in the kernel.
func (r *replica) Stop(ctx context.Context) error {
	s, err := r.readStatus(ctx)
	if errors.Is(err, drbdtool.ErrNotInstalled) {
		if r.shadow {
			return nil
		}
		return checkNoDevices(os.DirFS("/sys/block"))
	}
	if err != nil || !s.up || r.shadow {
		return err
	}
	objects := s.minors
	if version, _ := readModuleVersion(); version.isV9 {
		objects = []string{r.name}
	}
	var refused error
	for _, o := range objects {
		_, err := r.run(ctx, "drbdsetup", "secondary", o)
		refused = cmp.Or(refused, err)
	}
	if s, err = r.readStatus(ctx); err != nil || !s.primary {
		return err
	}
	if r.isProof && s.suspendedForFencing {
		return fmt.Errorf("%s is in use and its writes are suspended; do not resume them, and see 'Recover the former primary' in docs/how-to/drbd.md", r.name)
	}
	return cmp.Or(refused, fmt.Errorf("%s is still the primary after the demotion", r.name))
}

// Monitor checks that the resource is the primary and has access to good data. A primary that is using only a
// peer's disk counts as healthy: Tend has reported the lost disk to the Raft log, and the group is switched
// over gracefully.
func (r *replica) Monitor(ctx context.Context) error {
	switch s, err := r.readStatus(ctx); {
	case err != nil:
		return fmt.Errorf("%w: %w", resources.ErrNotAsked, err)
	case !s.primary:
		return fmt.Errorf("%s is not the primary", r.name)
	case !s.hasGoodData() && !s.hasUpToDatePeer():
		return fmt.Errorf("the disk state of %s is %s, and no peer has up-to-date data", r.name, s.disk)
	}
	return nil
}
