package machine

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kinds"
)

const (
	// Every duplicateScanInterval a share of the groups is checked, so that each group is checked within duplicateScanBatches
	// rounds.
	duplicateScanInterval = 5 * time.Second
	duplicateScanBatches  = 8
	// duplicateCheckTimeout bounds the check of one resource. After a round nothing is checked for duplicateScanIdleFactor times as long
	// as it took.
	duplicateCheckTimeout   = 10 * time.Second
	duplicateScanIdleFactor = 3
	// ownerSettleTime is how long a group must have had its owner: a service that has just stopped here may still
	// show.
	ownerSettleTime = 10 * time.Second
	// duplicateRoundsToReport is how many rounds in a row must find a copy before it is reported.
	duplicateRoundsToReport = 2
)

// DuplicateDetector finds what runs on this machine although another node owns it: somebody has started it by hand. It is
// only reported. It may be a repair, or have taken data that exists nowhere else, so a person has to decide
// which of the two must end.
type DuplicateDetector struct {
	self      ids.Node
	state     func() state.State
	inspector duplicateInspector
	report    func(ids.Group, reason.Reason)

	mu              sync.Mutex
	found           map[ids.Group]*duplicate
	startedManually map[ids.Group]bool // unmanaged groups without an owner that run here
	epochs          map[ids.Group]observedEpoch
	nextBatch       int // the share of the next round

	stopMu sync.Mutex // held while copies are stopped; a start waits for it
}

// duplicateInspector is what DuplicateDetector needs of Inspector.
type duplicateInspector interface {
	Running(ctx context.Context, c state.ResourceConfig) (bool, error)
	Process(ctx context.Context, c state.ResourceConfig) string
	Name(c state.ResourceConfig) string
}

// duplicate is the part of a group that was found here.
type duplicate struct {
	resources   []state.ResourceConfig
	description string // list, for people
	process     string // the process, when the copy was found
	rounds      int    // rounds in a row that found it
}

// observedEpoch is how long a group has had its epoch.
type observedEpoch struct {
	epoch ids.Epoch
	since time.Time
}

// Follow checks the groups until ctx ends.
func (d *DuplicateDetector) Follow(ctx context.Context) error {
	if d == nil {
		return nil // a shadow node compares everything anyway
	}
	return cluster.RunLoop(ctx, nil, func(bool) time.Duration {
		began := time.Now()
		for _, gc := range d.groupsToCheck(d.state(), began) {
			d.checkGroup(ctx, gc)
		}
		d.checkUnownedGroups(ctx, d.state())
		return max(duplicateScanInterval, duplicateScanIdleFactor*time.Since(began))
	})
}

// groupRunningElsewhere returns the group if another node runs it and picket manages both the group and this node. What
// runs of it here is then a second copy.
func groupRunningElsewhere(s *state.State, self ids.Node, gc *state.GroupConfig) *state.Group {
	g, n := s.Group(gc.Name), s.Node(self)
	if g == nil || n == nil || n.Maintenance || g.Phase != state.PhaseStarted || g.Owner.Node == self || s.IsUnmanaged(g) ||
		!slices.Contains(gc.Nodes, self) {
		return nil
	}
	return g
}

// isBetweenOwners reports whether the group may be started here next, or is about to be. A copy that was found must stay
// known through a stop or a fence of any length, so that the start ends it.
func isBetweenOwners(s *state.State, self ids.Node, gc *state.GroupConfig) bool {
	g, n := s.Group(gc.Name), s.Node(self)
	return g != nil && n != nil && !n.Maintenance && g.Phase != state.PhaseStarted && !g.Unmanaged && slices.Contains(gc.Nodes, self)
}

// groupsToCheck lists the groups to check now: those with a known copy, and the next share of the others.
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
			if d.found[gc.Name] != nil && isBetweenOwners(&s, d.self, gc) {
				out = append(out, *gc)
			} else {
				delete(d.found, gc.Name)
			}
			continue
		}
		t := previous[gc.Name]
		if t.epoch != g.Epoch {
			t = observedEpoch{g.Epoch, now}
		}
		d.epochs[gc.Name] = t
		if now.Sub(t.since) >= ownerSettleTime {
			all = append(all, *gc)
		}
	}
	batchSize := (len(all) + duplicateScanBatches - 1) / duplicateScanBatches
	for i, gc := range all {
		if d.found[gc.Name] != nil || batchSize > 0 && i/batchSize == d.nextBatch {
			out = append(out, gc)
		}
	}
	d.nextBatch = (d.nextBatch + 1) % duplicateScanBatches
	return out
}

// checkGroup checks all resources of a group.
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
		if !kinds.IsSingleInstance(r) || r.Copies != "" { // a second primary its keeper finds, and demotes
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

// isRunning reports whether a resource runs here. If that is unknown now, the last answer stands.
func (d *DuplicateDetector) isRunning(ctx context.Context, r state.ResourceConfig, previous duplicate) bool {
	ctx, cancel := context.WithTimeout(ctx, duplicateCheckTimeout)
	defer cancel()
	running, err := d.inspector.Running(ctx, r)
	if err != nil {
		return slices.ContainsFunc(previous.resources, func(x state.ResourceConfig) bool { return x.ID == r.ID })
	}
	return running
}

// describeProcess names the process of the first resource that has one.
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

// recordCheck stores the result of a check, and returns what is to be reported.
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
		if previous != nil { // what runs while the group moves is no news, and may be the group itself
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

func (d *DuplicateDetector) duplicateReason(g *state.Group, x *duplicate) reason.Reason {
	args := []string{"what", x.description, "group", string(g.Name), "node", string(d.self), "owner", string(g.Owner.Node), "who", x.process}
	if do := stopCommands(x.resources); do != "" {
		args = append(args, "do", "on "+string(d.self)+", and not on "+string(g.Owner.Node)+": "+do+
			"; then find out what started it there, such as a user, configuration management, or systemctl enable")
	}
	return reason.New(reason.SecondCopy, args...)
}

// stopCommands are the commands that stop these resources by hand, the last one first; empty if one of them has
// none.
func stopCommands(list []state.ResourceConfig) string {
	var out []string
	for _, r := range slices.Backward(list) {
		switch {
		case r.IP != nil && r.IP.Prefix.Addr().Is4(): // without a prefix length it matches any (ip-address(8))
			out = append(out, "ip address del "+r.IP.Prefix.Addr().String()+" dev "+r.IP.Interface)
		case r.IP != nil:
			out = append(out, "ip address del "+r.IP.Prefix.String()+" dev "+r.IP.Interface)
		case r.Filesystem != nil:
			out = append(out, "umount "+r.Filesystem.Mount)
		case r.Systemd != nil:
			out = append(out, "systemctl stop "+r.Systemd.Unit)
		case r.Script != nil:
			out = append(out, strings.Join(append(append([]string{r.Script.Path}, r.Script.Args...), "stop"), " "))
		default:
			return ""
		}
	}
	return strings.Join(out, "; ")
}

// Reported lists the copies that were reported and are still there.
func (d *DuplicateDetector) Reported() []reason.Reason {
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

// duplicatesOf returns what was found of a group.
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

// stopDuplicates stops the copy of a group that the log has just given to this node. It must not become part of the
// group: a database that was started before its disk was mounted has files below the mount point open.
func (r *Resources) stopDuplicates(ctx context.Context, req resources.Request) error {
	if req.Adopt {
		return nil // what runs was started by this node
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

// newDuplicateDetector is for a node that runs resources.
func newDuplicateDetector(o ResourceOptions, inspector duplicateInspector) *DuplicateDetector {
	return &DuplicateDetector{
		self:      o.Self,
		state:     o.State,
		inspector: inspector,
		found:     map[ids.Group]*duplicate{},
		report: func(g ids.Group, why reason.Reason) {
			ev := control.EventOf("resource", why)
			ev.Node, ev.Group = string(o.Self), string(g)
			o.OnEvent(ev)
			o.Log.Warn(why.Text(), "code", why.Code, "group", g, "action", why.Action())
		},
	}
}

// isUnmanagedWithoutOwner reports whether a group is left to a person: it is unmanaged, not stopped, and has no owner.
func isUnmanagedWithoutOwner(s *state.State, self ids.Node, gc *state.GroupConfig) bool {
	g := s.Group(gc.Name)
	return g != nil && g.Unmanaged && g.Epoch == 0 && !g.Stopped && slices.Contains(gc.Nodes, self)
}

// checkUnownedGroups finds such groups that run here completely. They are served, although the log knows no owner.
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
