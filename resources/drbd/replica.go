package drbd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kind"
)

const (
	// retryPause lies between two attempts to attach or to connect, and rereadPause between two readings of good files.
	retryPause  = 3 * time.Second
	rereadPause = time.Minute
	// connectTime is what a resource gets to meet its peers before it is promoted without them: DRBD tries every 10 s.
	connectTime = 15 * time.Second
	// logTimeout bounds a wait for the log. Writes stay suspended after it, and the next Tend asks again.
	logTimeout = 5 * time.Second
	// settleTime is how long a promotion waits for DRBD to notice that the old primary is dead.
	settleTime = 30 * time.Second
)

// replica is this node's copy of a DRBD resource.
type replica struct {
	name    string
	cluster resources.Cluster
	shadow  bool
	conf    atomic.Pointer[config] // Answer reads it, too

	unsafe              error  // what is wrong with DRBD's files
	adjusted            string // the files that the kernel is known to follow
	failure             error  // of the last attempt to bring the resource up
	read, tried, raised time.Time
	told                uint64 // the loss that was announced last
	unwatch             context.CancelFunc

	frozenSince time.Time         // when writes were first seen suspended, or the last attempt to resume them
	setAside    map[ids.Node]bool // healthy peers that resume has taken out of the set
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
	r := &replica{name: o.Name, cluster: on.Cluster, shadow: on.Shadow, setAside: map[ids.Node]bool{}}
	r.conf.Store(&config{})
	return r, nil
}

func (r *replica) Describe() string { return "DRBD resource " + r.name }

// Close ends the watch. The resource stays as it is.
func (r *replica) Close() error {
	if r.unwatch != nil {
		r.unwatch()
	}
	return nil
}

// Examine looks for the tools, the module, and files that keep every write.
func (r *replica) Examine(ctx context.Context) *resources.Obstacle {
	c, err := r.readConfig(ctx)
	if err != nil {
		return &resources.Obstacle{Text: err.Error(), Sure: !r.shadow && ctx.Err() == nil, Works: r.shadow && c.text != ""}
	}
	if warning := c.quorumWarning(r.name); warning != "" {
		return &resources.Obstacle{Works: true, Text: warning}
	}
	if _, err := os.Lstat("/etc/systemd/system/multi-user.target.wants/drbd.service"); err == nil {
		return &resources.Obstacle{Works: true, Text: "drbd.service delays every boot until the peers are reachable: " +
			"run 'systemctl disable drbd'"}
	}
	return nil
}

// see looks at the kernel, after a view was taken.
func (r *replica) see(ctx context.Context, v resources.View) (s sight, err error) {
	s = sight{view: v, conf: *r.conf.Load(), name: r.name, early: time.Since(r.raised) < connectTime}
	if s.status, err = r.look(ctx); err != nil || s.disk != inconsistent && (v.Founded || !s.whole()) {
		return s, err
	}
	text, err := run(ctx, "drbdadm", "get-gi", r.name)
	if err == nil {
		s.origin, err = parseOrigin(text)
	}
	return s, err
}

// reread reads DRBD's files, and keeps the hosts of the last ones that could be read.
func (r *replica) reread(ctx context.Context) {
	c, err := r.readConfig(ctx)
	if r.unsafe, r.read = err, time.Now(); c.text != "" {
		r.conf.Store(&c)
	}
}

// adjust brings the resource up, and the kernel in line with the files.
func (r *replica) adjust(ctx context.Context, up bool) error {
	if r.tried = time.Now(); !up {
		r.raised, r.adjusted = r.tried, ""
	}
	if r.failure = r.adm(ctx, "adjust"); r.failure == nil {
		r.adjusted = r.conf.Load().text
	}
	return r.failure
}

// Tend keeps the resource up and connected, and on the owner the set.
func (r *replica) Tend(ctx context.Context, v resources.View) resources.ReplicaStatus {
	if r.unwatch == nil {
		var watch context.Context
		watch, r.unwatch = context.WithCancel(context.Background())
		go r.watch(watch)
	}
	if since := time.Since(r.read); since > rereadPause || r.unsafe != nil && since > retryPause {
		r.reread(ctx)
	}
	s, err := r.see(ctx, v)
	if err == nil && !r.shadow {
		s, err = r.mend(ctx, s)
	}
	if err != nil {
		return resources.ReplicaStatus{Is: state.CopyFailed, Why: err.Error(), Primary: s.primary}
	}
	c := s.copy()
	if err := cmp.Or(r.unsafe, r.failure); err != nil && !r.shadow && (c.Is != state.CopyLost || !s.primary) {
		c.Is, c.Why = state.CopyFailed, err.Error()
	}
	return c
}

// mend does what is due, and returns how things are then.
func (r *replica) mend(ctx context.Context, s sight) (sight, error) {
	v := s.view
	if host, err := os.Hostname(); err == nil && host != s.host(v.Self) {
		if err := r.cluster.SetAttribute(ctx, v.Self, hostAttribute, true, &host); err != nil {
			return s, err
		}
	}
	if v.Owner == v.Self && s.primary {
		_ = r.keep(ctx, s) // status shows who is in the set, and that writes wait; the next call tries again
	}
	if v.Passive || r.unsafe != nil || time.Since(r.tried) < retryPause {
		return s, nil
	}
	switch {
	case !s.up || r.adjusted != s.conf.text:
		_ = r.adjust(ctx, s.up) // it is kept as r.failure
	case len(s.links) < len(s.conf.hosts)-1 || slices.ContainsFunc(s.links, func(l link) bool { return l.connection == "StandAlone" }):
		r.connect(ctx, s)
	default:
		return s, nil
	}
	return r.see(ctx, r.cluster.View())
}

// connect has DRBD look for its peers again. It gives up by itself only where it cannot reconcile the data.
func (r *replica) connect(ctx context.Context, s sight) {
	r.tried = time.Now()
	args := []string{"connect"}
	if s.discards() {
		args = append(args, "--discard-my-data")
		if since := s.view.Node(s.view.Self).Behind.Since; r.told != since {
			r.told = since
			r.cluster.Tell(reason.New(reason.CopyAnew, "node", string(s.view.Self), "resource", string(idOf(r.name)),
				"how", "from "+string(s.view.Owner), "cost", "the writes that this replica made after the two were disconnected "+
					"are discarded"))
		}
	}
	_ = r.adm(ctx, args...) // DRBD 9 complains of the connections that are there; the next look shows what came of it
}

// Halt takes a secondary down.
func (r *replica) Halt(ctx context.Context) error {
	s, err := r.look(ctx)
	if err != nil || !s.up || r.shadow {
		return err
	}
	if s.primary {
		return fmt.Errorf("%s is the primary", r.name)
	}
	r.tried = time.Time{}
	_, err = run(ctx, "drbdsetup", "down", r.name)
	return err
}

// Start promotes, and returns once the set has no node that would miss a write.
func (r *replica) Start(ctx context.Context, _ ids.Epoch, adopt bool) error {
	if r.shadow {
		return r.Monitor(ctx)
	}
	r.reread(ctx)
	s, err := r.see(ctx, r.cluster.View())
	if err != nil || adopt && s.primary {
		return err
	}
	if r.unsafe != nil {
		return r.unsafe
	}
	if !s.up || r.adjusted != s.conf.text {
		if err := r.adjust(ctx, s.up); err != nil {
			return err
		}
	}
	if err := r.promote(ctx); err != nil {
		return err
	}
	if s, err = r.see(ctx, r.cluster.View()); err != nil {
		return err
	}
	if err := r.keep(ctx, s); err != nil {
		return err
	}
	if nine, _ := module(); nine {
		return r.emptyActivityLog(ctx, s)
	}
	return nil
}

// emptyActivityLog has DRBD 9 forget the extents that it has noted only in memory as a secondary. Writes to those would
// not be resynchronized after a crash (DESIGN.md). A change of its size empties the log; it is refused during any I/O.
func (r *replica) emptyActivityLog(ctx context.Context, s sight) error {
	size := "101"
	if slices.Contains(s.conf.options["al-extents"], size) {
		size = "102"
	}
	for begin := time.Now(); ; pause(ctx, 50*time.Millisecond) { // udev reads a new primary
		var err error
		for _, minor := range s.minors {
			_, refused := run(ctx, "drbdsetup", "disk-options", minor, "--al-extents="+size)
			err = cmp.Or(err, refused)
		}
		if err = cmp.Or(err, r.adjust(ctx, true)); err == nil || ctx.Err() != nil || time.Since(begin) > settleTime {
			return err
		}
	}
}

// promote makes the resource the primary. It tries again while DRBD may still believe in a peer that is dead.
func (r *replica) promote(ctx context.Context) error {
	for begin := time.Now(); ; pause(ctx, 200*time.Millisecond) {
		s, err := r.see(ctx, r.cluster.View())
		switch {
		case err != nil:
			return err
		case !s.view.Node(s.view.Self).Complete:
			return fmt.Errorf("%s may lack acknowledged writes of %s", s.view.Self, r.name)
		case s.forced():
			err = r.adm(ctx, "primary", "--force")
		case s.whole():
			err = r.adm(ctx, "primary")
		default:
			return errors.New(s.copy().Why)
		}
		if err == nil || time.Since(begin) > settleTime || !slices.ContainsFunc(s.links, func(l link) bool { return !l.idle() }) {
			return err
		}
	}
}

// Stop demotes. It does so with a secondary too: that waits for a promotion which is still under way in the kernel.
func (r *replica) Stop(ctx context.Context) error {
	s, err := r.look(ctx)
	if errors.Is(err, errNoTools) {
		if r.shadow {
			return nil
		}
		return noDevices(os.DirFS("/sys/block"))
	}
	if err != nil || !s.up || r.shadow {
		return err
	}
	objects := s.minors
	if nine, _ := module(); nine {
		objects = []string{r.name}
	}
	var refused error
	for _, o := range objects {
		_, err := run(ctx, "drbdsetup", "secondary", o)
		refused = cmp.Or(refused, err)
	}
	if s, err = r.look(ctx); err != nil || !s.primary {
		return err
	}
	return cmp.Or(refused, fmt.Errorf("%s is still the primary after the demotion", r.name))
}

// Monitor checks that the resource is the primary and has data. One that lives on the disk of a peer is well: Tend
// has told the log, and the group moves in order.
func (r *replica) Monitor(ctx context.Context) error {
	switch s, err := r.look(ctx); {
	case err != nil:
		return fmt.Errorf("%w: %w", resources.ErrNotAsked, err)
	case !s.primary:
		return fmt.Errorf("%s is not the primary", r.name)
	case !s.whole() && !s.served():
		return fmt.Errorf("the disk state of %s is %s, and no peer has up-to-date data", r.name, s.disk)
	}
	return nil
}
