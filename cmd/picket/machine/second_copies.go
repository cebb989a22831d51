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
	// Every copiesEvery a share of the groups is checked, so that each group is checked within copiesShares
	// rounds.
	copiesEvery  = 5 * time.Second
	copiesShares = 8
	// copyTimeout bounds the check of one resource. After a round nothing is checked for copyRest times as long
	// as it took.
	copyTimeout = 10 * time.Second
	copyRest    = 3
	// copySettled is how long a group must have had its owner: a service that has just stopped here may still
	// show.
	copySettled = 10 * time.Second
	// copySure is how many rounds in a row must find a copy before it is reported.
	copySure = 2
)

// SecondCopies finds what runs on this machine although another node owns it: somebody has started it by hand. It is
// only reported. It may be a repair, or have taken data that exists nowhere else, so a person has to decide
// which of the two must end.
type SecondCopies struct {
	self      ids.Node
	state     func() state.State
	inspector copyInspector
	report    func(ids.Group, reason.Reason)

	mu     sync.Mutex
	found  map[ids.Group]*secondCopy
	byHand map[ids.Group]bool // unmanaged groups without an owner that run here
	owners map[ids.Group]tenure
	next   int // the share of the next round

	ending sync.Mutex // held while copies are stopped; a start waits for it
}

// copyInspector is what SecondCopies needs of Inspector.
type copyInspector interface {
	Running(ctx context.Context, c state.ResourceConfig) (bool, error)
	Process(ctx context.Context, c state.ResourceConfig) string
	Name(c state.ResourceConfig) string
}

// secondCopy is the part of a group that was found here.
type secondCopy struct {
	list  []state.ResourceConfig
	what  string // list, for people
	who   string // the process, when the copy was found
	looks int    // rounds in a row that found it
}

// tenure is how long a group has had its epoch.
type tenure struct {
	epoch ids.Epoch
	since time.Time
}

// Follow checks the groups until ctx ends.
func (c *SecondCopies) Follow(ctx context.Context) error {
	if c == nil {
		return nil // a shadow node compares everything anyway
	}
	return cluster.RunLoop(ctx, nil, func(bool) time.Duration {
		began := time.Now()
		for _, gc := range c.due(c.state(), began) {
			c.look(ctx, gc)
		}
		c.lookUnowned(ctx, c.state())
		return max(copiesEvery, copyRest*time.Since(began))
	})
}

// runsElsewhere returns the group if another node runs it and picket manages both the group and this node. What
// runs of it here is then a second copy.
func runsElsewhere(s *state.State, self ids.Node, gc *state.GroupConfig) *state.Group {
	g, n := s.Group(gc.Name), s.Node(self)
	if g == nil || n == nil || n.Maintenance || g.Phase != state.PhaseStarted || g.Owner.Node == self || s.IsUnmanaged(g) ||
		!slices.Contains(gc.Nodes, self) {
		return nil
	}
	return g
}

// betweenOwners reports whether the group may be started here next, or is about to be. A copy that was found must stay
// known through a stop or a fence of any length, so that the start ends it.
func betweenOwners(s *state.State, self ids.Node, gc *state.GroupConfig) bool {
	g, n := s.Group(gc.Name), s.Node(self)
	return g != nil && n != nil && !n.Maintenance && g.Phase != state.PhaseStarted && !g.Unmanaged && slices.Contains(gc.Nodes, self)
}

// due lists the groups to check now: those with a known copy, and the next share of the others.
func (c *SecondCopies) due(s state.State, now time.Time) []state.GroupConfig {
	c.mu.Lock()
	defer c.mu.Unlock()
	var all, out []state.GroupConfig
	maps.DeleteFunc(c.found, func(g ids.Group, _ *secondCopy) bool { return s.Group(g) == nil })
	was := c.owners
	c.owners = map[ids.Group]tenure{}
	for i := range s.Config.Groups {
		gc := &s.Config.Groups[i]
		g := runsElsewhere(&s, c.self, gc)
		if g == nil {
			if c.found[gc.Name] != nil && betweenOwners(&s, c.self, gc) {
				out = append(out, *gc)
			} else {
				delete(c.found, gc.Name)
			}
			continue
		}
		t := was[gc.Name]
		if t.epoch != g.Epoch {
			t = tenure{g.Epoch, now}
		}
		c.owners[gc.Name] = t
		if now.Sub(t.since) >= copySettled {
			all = append(all, *gc)
		}
	}
	share := (len(all) + copiesShares - 1) / copiesShares
	for i, gc := range all {
		if c.found[gc.Name] != nil || share > 0 && i/share == c.next {
			out = append(out, gc)
		}
	}
	c.next = (c.next + 1) % copiesShares
	return out
}

// look checks all resources of a group.
func (c *SecondCopies) look(ctx context.Context, gc state.GroupConfig) {
	c.mu.Lock()
	was := secondCopy{}
	if x := c.found[gc.Name]; x != nil {
		was = *x
	}
	c.mu.Unlock()
	is := secondCopy{who: was.who}
	var names []string
	for _, r := range gc.Resources {
		if !kinds.IsSingleInstance(r) || r.Copies != "" { // a second primary its keeper finds, and demotes
			continue
		}
		if c.runs(ctx, r, was) {
			is.list, names = append(is.list, r), append(names, c.inspector.Name(r))
		}
	}
	is.what = strings.Join(names, ", ")
	if was.looks == 0 {
		is.who = c.processOf(ctx, is.list)
	}
	if ctx.Err() != nil {
		return
	}
	if news := c.note(&gc, is); !news.IsZero() {
		c.report(gc.Name, news)
	}
}

// runs reports whether a resource runs here. If that is unknown now, the last answer stands.
func (c *SecondCopies) runs(ctx context.Context, r state.ResourceConfig, was secondCopy) bool {
	ctx, cancel := context.WithTimeout(ctx, copyTimeout)
	defer cancel()
	is, err := c.inspector.Running(ctx, r)
	if err != nil {
		return slices.ContainsFunc(was.list, func(x state.ResourceConfig) bool { return x.ID == r.ID })
	}
	return is
}

// processOf names the process of the first resource that has one.
func (c *SecondCopies) processOf(ctx context.Context, list []state.ResourceConfig) string {
	ctx, cancel := context.WithTimeout(ctx, copyTimeout)
	defer cancel()
	for _, r := range list {
		if who := c.inspector.Process(ctx, r); who != "" {
			return " (" + who + ")"
		}
	}
	return ""
}

// note stores the result of a check, and returns what is to be reported.
func (c *SecondCopies) note(gc *state.GroupConfig, is secondCopy) (news reason.Reason) {
	s := c.state()
	c.mu.Lock()
	defer c.mu.Unlock()
	was := c.found[gc.Name]
	if len(is.list) == 0 {
		delete(c.found, gc.Name)
		if was != nil && was.looks >= copySure {
			news = reason.New(reason.SecondCopyOver, "what", was.what, "group", string(gc.Name), "node", string(c.self))
		}
		return news
	}
	g := runsElsewhere(&s, c.self, gc)
	if g == nil || g.Epoch != c.owners[gc.Name].epoch {
		if was != nil { // what runs while the group moves is no news, and may be the group itself
			was.list, was.what = is.list, is.what
		}
		return news
	}
	if is.looks = 1; was != nil {
		is.looks = was.looks + 1
	}
	c.found[gc.Name] = &is
	if is.looks == copySure {
		news = c.secondCopyReason(g, &is)
	}
	return news
}

func (c *SecondCopies) secondCopyReason(g *state.Group, x *secondCopy) reason.Reason {
	args := []string{"what", x.what, "group", string(g.Name), "node", string(c.self), "owner", string(g.Owner.Node), "who", x.who}
	if do := stopCommands(x.list); do != "" {
		args = append(args, "do", "on "+string(c.self)+", and not on "+string(g.Owner.Node)+": "+do+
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
func (c *SecondCopies) Reported() []reason.Reason {
	if c == nil {
		return nil
	}
	s := c.state()
	c.mu.Lock()
	defer c.mu.Unlock()
	var out []reason.Reason
	for i := range s.Config.Groups {
		if gc := &s.Config.Groups[i]; c.byHand[gc.Name] && unowned(&s, c.self, gc) {
			out = append(out, reason.New(reason.GroupByHand, "group", string(gc.Name), "node", string(c.self)))
		}
		gc := &s.Config.Groups[i]
		if x := c.found[gc.Name]; x != nil && x.looks >= copySure {
			if g := runsElsewhere(&s, c.self, gc); g != nil {
				out = append(out, c.secondCopyReason(g, x))
			}
		}
	}
	return out
}

// of returns what was found of a group.
func (c *SecondCopies) of(g ids.Group) []state.ResourceConfig {
	c.mu.Lock()
	defer c.mu.Unlock()
	if x := c.found[g]; x != nil {
		return x.list
	}
	return nil
}

func (c *SecondCopies) forget(g ids.Group) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.found, g)
}

// endCopies stops the copy of a group that the log has just given to this node. It must not become part of the
// group: a database that was started before its disk was mounted has files below the mount point open.
func (r *Resources) endCopies(ctx context.Context, req resources.Request) error {
	if req.Adopt {
		return nil // what runs was started by this node
	}
	r.Copies.ending.Lock()
	defer r.Copies.ending.Unlock()
	for _, c := range slices.Backward(r.Copies.of(req.Group)) {
		r.report(req, true, reason.New(reason.CopyEnded, "what", r.Name(c), "group", string(req.Group), "node", string(r.o.Self)))
		stop := resources.Request{Group: req.Group, Epoch: req.Epoch, Resource: c.ID, Op: resources.OpStop, Right: resources.RightListed}
		if _, err := r.RunResource(ctx, c, stop, nil); err != nil {
			return err
		}
	}
	r.Copies.forget(req.Group)
	return nil
}

// newSecondCopies is for a node that runs resources.
func newSecondCopies(o ResourceOptions, inspector copyInspector) *SecondCopies {
	return &SecondCopies{
		self:      o.Self,
		state:     o.State,
		inspector: inspector,
		found:     map[ids.Group]*secondCopy{},
		report: func(g ids.Group, why reason.Reason) {
			ev := control.EventOf("resource", why)
			ev.Node, ev.Group = string(o.Self), string(g)
			o.OnEvent(ev)
			o.Log.Warn(why.Text(), "code", why.Code, "group", g, "action", why.Action())
		},
	}
}

// unowned reports whether a group is left to a person: it is unmanaged, not stopped, and has no owner.
func unowned(s *state.State, self ids.Node, gc *state.GroupConfig) bool {
	g := s.Group(gc.Name)
	return g != nil && g.Unmanaged && g.Epoch == 0 && !g.Stopped && slices.Contains(gc.Nodes, self)
}

// lookUnowned finds such groups that run here completely. They are served, although the log knows no owner.
func (c *SecondCopies) lookUnowned(ctx context.Context, s state.State) {
	is := map[ids.Group]bool{}
	for i := range s.Config.Groups {
		gc := &s.Config.Groups[i]
		if !unowned(&s, c.self, gc) {
			continue
		}
		lacks := func(r state.ResourceConfig) bool {
			_, ok := kinds.Lookup(r.Kind())
			return !ok || kinds.IsSingleInstance(r) && !c.runs(ctx, r, secondCopy{})
		}
		is[gc.Name] = !slices.ContainsFunc(gc.Resources, lacks)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.byHand = is
}
