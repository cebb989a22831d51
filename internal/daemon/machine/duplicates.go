package machine

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kinds"
)

const (
	// One batch of groups is checked every duplicateScanInterval, so that every group is checked within
	// duplicateScanBatches rounds.
	duplicateScanInterval = 5 * time.Second
	duplicateScanBatches  = 8
	// duplicateFirstChecks is how many groups a round checks ahead of their batch because they have not been checked under
	// their current owner. Without that, a reload or a move would begin the whole wait for the batch again.
	duplicateFirstChecks = 8
	// duplicateCheckTimeout limits the check of one resource. After a round, the detector stays idle for at
	// least duplicateScanIdleFactor times the duration of that round.
	duplicateCheckTimeout   = 10 * time.Second
	duplicateScanIdleFactor = 3
	// ownerSettleTime is how long a group must have had its current owner before it is checked, because a
	// service that has just stopped on this node may still appear to be running.
	ownerSettleTime = 10 * time.Second
	// duplicateRoundsToReport is the number of consecutive rounds that must find a duplicate before it is
	// reported.
	duplicateRoundsToReport = 2
	// suspectScanInterval replaces duplicateScanInterval while a group is suspected.
	suspectScanInterval = time.Second
)

// DuplicateDetector finds duplicates: resources that run on this machine although another node owns their
// group, because they were started outside picket. It only reports them. A duplicate may be part of a repair,
// or may have accepted data that exists nowhere else, so an operator must decide which of the two instances to
// stop.
type DuplicateDetector struct {
	self      ids.Node
	state     func() state.State
	inspector duplicateInspector
	report    func(ids.Group, reason.Reason)

	mu              sync.Mutex
	found           map[ids.Group]*duplicate
	startedManually map[ids.Group]bool // unmanaged groups without an owner that run on this node
	epochs          map[ids.Group]observedEpoch
	nextBatch       int // the batch that the next round checks
	// suspects holds the groups whose client check has found their address on this node, and how many more rounds must check each.
	suspects map[ids.Group]int
	wake     chan struct{}

	stopMu sync.Mutex // held while duplicates are being stopped, so that a start waits for that
}

// duplicateInspector is the part of Inspector that DuplicateDetector uses.
type duplicateInspector interface {
	Running(ctx context.Context, c state.ResourceConfig) (bool, error)
	Process(ctx context.Context, c state.ResourceConfig) string
	Name(c state.ResourceConfig) string
}

// duplicate holds the resources of one group that were found running on this node.
type duplicate struct {
	resources   []state.ResourceConfig
	description string // human-readable list of the resources
	process     string // the process at the time of discovery
	rounds      int    // consecutive rounds that found the duplicate
}

// observedEpoch is a group's epoch and the time at which the detector first saw it.
type observedEpoch struct {
	epoch ids.Epoch
	since time.Time
	// isChecked is true once a round has checked the group in this epoch.
	isChecked bool
}

// RunChecks checks the groups for duplicates until ctx is done. On a nil receiver it returns immediately.
func (d *DuplicateDetector) RunChecks(ctx context.Context) error {
	if d == nil {
		return nil // A node in shadow mode already compares all resources.
	}
	return cluster.RunLoop(ctx, d.wake, func(bool) time.Duration {
		began := time.Now()
		for _, gc := range d.groupsToCheck(d.state(), began) {
			d.checkGroup(ctx, gc)
		}
		d.checkUnownedGroups(ctx, d.state())
		return max(d.scanInterval(), duplicateScanIdleFactor*time.Since(began))
	})
}

// NoteProbe takes note of whether a probe of a group's client check has found the probed address on this node. The group is then
// checked at once, because clients may be reaching this node. That is not repeated while the address stays, as it does on the
// loopback interface behind some load balancers. NoteProbe does nothing on a nil receiver.
func (d *DuplicateDetector) NoteProbe(g ids.Group, isAddressLocal bool) {
	if d == nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, isKnown := d.suspects[g]; !isAddressLocal {
		delete(d.suspects, g)
	} else if !isKnown {
		d.suspects[g] = duplicateRoundsToReport
		cluster.Wake(d.wake)
	}
}

func (d *DuplicateDetector) scanInterval() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	for g, rounds := range d.suspects {
		if _, runsElsewhere := d.epochs[g]; runsElsewhere && rounds > 0 {
			return suspectScanInterval
		}
	}
	return duplicateScanInterval
}

// groupRunningElsewhere returns the group if it is started on another node, and
// picket manages both the group and self. Any resource of the group that runs on self is then a duplicate.
// Otherwise it returns nil.
func groupRunningElsewhere(s *state.State, self ids.Node, gc *state.GroupConfig) *state.Group {
	g, n := s.Group(gc.Name), s.Node(self)
	if g == nil || n == nil {
		return nil
	}
	runsElsewhere := g.Phase == state.PhaseStarted && g.Owner.Node != self
	if !runsElsewhere || s.IsUnmanaged(g) || s.NodeRestrictions(n).Forbids(state.ActManage) {
		return nil
	}
	return g
}

// mayStartHereNext reports whether the group is not started and may be started on self next. A known duplicate
// must be remembered throughout a stop or a fence, however long that takes, so that a start on this node stops
// it first.
func mayStartHereNext(s *state.State, self ids.Node, gc *state.GroupConfig) bool {
	g, n := s.Group(gc.Name), s.Node(self)
	return g != nil && n != nil && g.Phase != state.PhaseStarted && !s.Restrictions(n, g).Forbids(state.ActManage) &&
		slices.Contains(gc.Nodes, self)
}

// groupsToCheck returns the groups to check in this round: those with a known or suspected duplicate, the next batch of
// the others, and some that have not been checked yet. It also forgets the duplicates that are no longer relevant.
func (d *DuplicateDetector) groupsToCheck(s state.State, now time.Time) []state.GroupConfig {
	d.mu.Lock()
	defer d.mu.Unlock()
	var all, out []state.GroupConfig
	maps.DeleteFunc(d.found, func(g ids.Group, _ *duplicate) bool { return s.Group(g) == nil })
	previous := d.epochs
	d.epochs = map[ids.Group]observedEpoch{}
	for i := range s.Config.Groups {
		gc := &s.Config.Groups[i]
		g := groupRunningElsewhere(&s, d.self, gc)
		if g == nil {
			if d.found[gc.Name] != nil && mayStartHereNext(&s, d.self, gc) {
				out = append(out, *gc)
			} else {
				delete(d.found, gc.Name)
			}
			continue
		}
		t := previous[gc.Name]
		if t.epoch != g.Epoch {
			t = observedEpoch{epoch: g.Epoch, since: now}
		}
		d.epochs[gc.Name] = t
		switch {
		case now.Sub(t.since) < ownerSettleTime:
		case slices.Contains(gc.Nodes, d.self):
			all = append(all, *gc)
		case d.takeSuspicion(gc.Name): // This node need not have the group's programs, so only the addresses are checked.
			addresses := *gc
			addresses.Resources = slices.DeleteFunc(slices.Clone(gc.Resources), func(r state.ResourceConfig) bool { return r.IP == nil })
			out = append(out, addresses)
		}
	}
	batchSize := (len(all) + duplicateScanBatches - 1) / duplicateScanBatches
	early := 0
	for i, gc := range all {
		t := d.epochs[gc.Name]
		switch {
		case d.takeSuspicion(gc.Name) || i/batchSize == d.nextBatch:
		case !t.isChecked && early < duplicateFirstChecks:
			early++
		default:
			continue
		}
		t.isChecked = true
		d.epochs[gc.Name] = t
		out = append(out, gc)
	}
	d.nextBatch = (d.nextBatch + 1) % duplicateScanBatches
	return out
}

// takeSuspicion reports whether this round must check a group, and counts the round. The caller holds d.mu.
func (d *DuplicateDetector) takeSuspicion(g ids.Group) bool {
	if d.suspects[g] == 0 {
		return d.found[g] != nil
	}
	d.suspects[g]--
	return true
}

// checkGroup checks which resources of a group are running on this node, and reports a duplicate that has been
// confirmed or has ended.
func (d *DuplicateDetector) checkGroup(ctx context.Context, gc state.GroupConfig) {
	d.mu.Lock()
	previous := duplicate{}
	if x := d.found[gc.Name]; x != nil {
		previous = *x
	}
	d.mu.Unlock()
	current := duplicate{process: previous.process}
	var names []string
	for _, r := range gc.Resources {
		if !kinds.IsSingleInstance(r) || r.Copies != "" { // An unexpected primary is found and demoted by package replicas.
			continue
		}
		if d.isRunning(ctx, r, previous) {
			current.resources, names = append(current.resources, r), append(names, d.inspector.Name(r))
		}
	}
	current.description = strings.Join(names, ", ")
	if previous.rounds == 0 {
		current.process = d.describeProcess(ctx, current.resources)
	}
	if ctx.Err() != nil {
		return
	}
	if event := d.recordCheck(&gc, current); !event.IsZero() {
		d.report(gc.Name, event)
	}
}

// isRunning reports whether a resource is running on this node. If that cannot be determined, it returns the
// result of the previous check.
func (d *DuplicateDetector) isRunning(ctx context.Context, r state.ResourceConfig, previous duplicate) bool {
	ctx, cancel := context.WithTimeout(ctx, duplicateCheckTimeout)
	defer cancel()
	running, err := d.inspector.Running(ctx, r)
	if err != nil {
		return slices.ContainsFunc(previous.resources, func(x state.ResourceConfig) bool { return x.ID == r.ID })
	}
	return running
}

// describeProcess describes the process of the first resource in list that has one. The result is formatted for
// appending to a message.
func (d *DuplicateDetector) describeProcess(ctx context.Context, list []state.ResourceConfig) string {
	ctx, cancel := context.WithTimeout(ctx, duplicateCheckTimeout)
	defer cancel()
	for _, r := range list {
		if who := d.inspector.Process(ctx, r); who != "" {
			return " (" + who + ")"
		}
	}
	return ""
}

// recordCheck records the result of checking a group. It returns the event to report, or the zero Reason if
// there is none.
func (d *DuplicateDetector) recordCheck(gc *state.GroupConfig, current duplicate) (event reason.Reason) {
	s := d.state()
	d.mu.Lock()
	defer d.mu.Unlock()
	previous := d.found[gc.Name]
	if len(current.resources) == 0 {
		delete(d.found, gc.Name)
		if previous != nil && previous.rounds >= duplicateRoundsToReport {
			event = reason.New(reason.SecondCopyOver, "what", previous.description, "group", string(gc.Name), "node", string(d.self))
		}
		return event
	}
	g := groupRunningElsewhere(&s, d.self, gc)
	if g == nil || g.Epoch != d.epochs[gc.Name].epoch {
		if previous != nil { // Report nothing while the group is moving, because the running resources may be the group itself.
			previous.resources, previous.description = current.resources, current.description
		}
		return event
	}
	if current.rounds = 1; previous != nil {
		current.rounds = previous.rounds + 1
	}
	d.found[gc.Name] = &current
	if current.rounds == duplicateRoundsToReport {
		event = d.duplicateReason(g, &current)
	}
	return event
}

// duplicateReason describes a duplicate and, if possible, the commands that stop it.
func (d *DuplicateDetector) duplicateReason(g *state.Group, x *duplicate) reason.Reason {
	who := x.process
	if slices.ContainsFunc(x.resources, func(r state.ResourceConfig) bool { return r.IP != nil }) {
		who += ", and clients may reach the wrong node"
	}
	args := []string{"what", x.description, "group", string(g.Name), "node", string(d.self), "owner", string(g.Owner.Node), "who", who}
	if do := stopCommands(x.resources); do != "" {
		args = append(args, "do", "on "+string(d.self)+", and not on "+string(g.Owner.Node)+": "+do+
			"; then find out what started it there, such as a user, configuration management, or systemctl enable")
	}
	return reason.New(reason.SecondCopy, args...)
}

// stopCommands returns the shell commands that stop the given resources manually, in reverse order. It returns
// "" if any of the resources has no such command.
func stopCommands(list []state.ResourceConfig) string {
	var out []string
	for _, r := range slices.Backward(list) {
		switch {
		case r.IP != nil && r.IP.Prefix.Addr().Is4(): // Without a prefix length, the command matches any length (ip-address(8)).
			out = append(out, "ip address del "+r.IP.Prefix.Addr().String()+" dev "+r.IP.Interface)
		case r.IP != nil:
			out = append(out, "ip address del "+r.IP.Prefix.String()+" dev "+r.IP.Interface)
		case r.Filesystem != nil:
			out = append(out, "umount "+r.Filesystem.Mount)
		case r.Systemd != nil:
			out = append(out, "systemctl stop "+r.Systemd.Unit)
		case r.Script != nil:
			arguments := strings.Repeat(" ARGUMENT", len(r.Script.Args)) // They may be secret.
			out = append(out, r.Script.Path+arguments+" stop")
		default:
			return ""
		}
	}
	return strings.Join(out, "; ")
}

// ActiveFindings returns the reported duplicates that are still running, and the unmanaged groups that were started
// manually on this node. On a nil receiver it returns nil.
func (d *DuplicateDetector) ActiveFindings() []reason.Reason {
	if d == nil {
		return nil
	}
	s := d.state()
	d.mu.Lock()
	defer d.mu.Unlock()
	var out []reason.Reason
	for i := range s.Config.Groups {
		if gc := &s.Config.Groups[i]; d.startedManually[gc.Name] && isUnmanagedWithoutOwner(&s, d.self, gc) {
			out = append(out, reason.New(reason.GroupByHand, "group", string(gc.Name), "node", string(d.self)))
		}
		gc := &s.Config.Groups[i]
		if x := d.found[gc.Name]; x != nil && x.rounds >= duplicateRoundsToReport {
			if g := groupRunningElsewhere(&s, d.self, gc); g != nil {
				out = append(out, d.duplicateReason(g, x))
			}
		}
	}
	return out
}

// duplicatesOf returns the resources of a group that were found running on this node.
func (d *DuplicateDetector) duplicatesOf(g ids.Group) []state.ResourceConfig {
	d.mu.Lock()
	defer d.mu.Unlock()
	if x := d.found[g]; x != nil {
		return x.resources
	}
	return nil
}

func (d *DuplicateDetector) forget(g ids.Group) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.found, g)
}

// stopDuplicates stops the duplicates of a group that the Raft log has just assigned to this node. A duplicate
// must not become part of the group. For example, a database that was started before its disk was mounted has
// files open underneath the mount point.
func (r *Resources) stopDuplicates(ctx context.Context, req resources.Request) error {
	if req.Adopt {
		return nil // This node itself started the running resources.
	}
	r.Copies.stopMu.Lock()
	defer r.Copies.stopMu.Unlock()
	for _, c := range slices.Backward(r.Copies.duplicatesOf(req.Group)) {
		r.report(req, true, reason.New(reason.CopyEnded, "what", r.Name(c), "group", string(req.Group), "node", string(r.opts.Self)))
		stop := resources.Request{Group: req.Group, Epoch: req.Epoch, Resource: c.ID, Op: resources.OpStop, Right: resources.RightListed}
		if _, err := r.RunResource(ctx, c, stop, nil); err != nil {
			return err
		}
	}
	r.Copies.forget(req.Group)
	return nil
}

// newDuplicateDetector returns the detector for a node that runs resources.
func newDuplicateDetector(o ResourceOptions, inspector duplicateInspector) *DuplicateDetector {
	return &DuplicateDetector{
		self:      o.Self,
		state:     o.State,
		inspector: inspector,
		found:     map[ids.Group]*duplicate{},
		suspects:  map[ids.Group]int{},
		wake:      make(chan struct{}, 1),
		report: func(g ids.Group, why reason.Reason) {
			ev := control.NewEvent("resource", why)
			ev.Node, ev.Group = string(o.Self), string(g)
			o.OnEvent(ev)
			o.Log.Warn(why.Text(), "code", why.Code, "group", g, "action", why.Advice())
		},
	}
}

// isUnmanagedWithoutOwner reports whether a group is left to an operator: it is unmanaged, is not stopped, has
// no owner, and lists self among its nodes.
func isUnmanagedWithoutOwner(s *state.State, self ids.Node, gc *state.GroupConfig) bool {
	g := s.Group(gc.Name)
	return g != nil && g.Unmanaged && g.Epoch == 0 && !g.Stopped && slices.Contains(gc.Nodes, self)
}

// checkUnownedGroups records which unmanaged groups without an owner are running completely on this node. Such
// a group is in service, although the Raft log has no owner for it.
func (d *DuplicateDetector) checkUnownedGroups(ctx context.Context, s state.State) {
	running := map[ids.Group]bool{}
	for i := range s.Config.Groups {
		gc := &s.Config.Groups[i]
		if !isUnmanagedWithoutOwner(&s, d.self, gc) {
			continue
		}
		isMissing := func(r state.ResourceConfig) bool {
			_, ok := kinds.Lookup(r.Kind())
			return !ok || kinds.IsSingleInstance(r) && !d.isRunning(ctx, r, duplicate{})
		}
		running[gc.Name] = !slices.ContainsFunc(gc.Resources, isMissing)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.startedManually = running
}
