package machine

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kinds"
)

const (
	// occupantCheckInterval is how often it is checked whether the place of a resource is still taken, and
	// occupantCheckTimeout bounds one check.
	occupantCheckInterval = 5 * time.Second
	occupantCheckTimeout  = 200 * time.Millisecond
)

// occupant is what somebody else has in the place of a resource that does not run here. The zero reason means
// nothing.
type occupant struct {
	mu        sync.Mutex
	why       reason.Reason
	checkedAt time.Time // of the newest check
}

func (o *occupant) get() (why reason.Reason, stale bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.why, time.Since(o.checkedAt) >= occupantCheckInterval
}

func (o *occupant) set(why reason.Reason) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.why, o.checkedAt = why, time.Now()
}

// stop stops a resource. If this node has not run it since it booted, only what provably belongs to the group is
// stopped. Units, scripts and agents cannot prove that, so they are stopped only on nodes that the cluster file
// lists for the group. If something else is in the place of the resource, that is reported once.
func (r *Resources) stop(ctx context.Context, x *instance, req resources.Request) error {
	ownStopper, ok := x.resource.(resources.OwnStopper)
	cleaner, cleans := x.resource.(resources.Cleaner)
	var err error
	switch {
	case req.Right == resources.RightListed && cleans:
		err = cleaner.CleanUp(ctx)
	case req.Right == resources.RightOwner || req.Right == resources.RightListed && !ok:
		err = x.resource.Stop(ctx)
	case ok:
		err = ownStopper.StopOwn(ctx, req.Right == resources.RightListed)
	}
	if err != nil {
		return err
	}
	previous, _ := x.occupant.get()
	why := r.findOccupant(ctx, x, req)
	if x.occupant.set(why); !why.IsZero() && why.String() != previous.String() {
		r.report(req, true, why)
	}
	return nil
}

// findOccupant returns what is in the place of a stopped resource; the zero reason for nothing, and for a
// resource that is no longer in the cluster file.
func (r *Resources) findOccupant(ctx context.Context, x *instance, req resources.Request) (none reason.Reason) {
	conf := r.opts.State().Config
	g := conf.Group(req.Group)
	if g == nil || g.Resource(x.config.ID) == nil {
		return none
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), occupantCheckTimeout)
	defer cancel()
	listed, what := slices.Contains(g.Nodes, r.opts.Self), ""
	if ownStopper, ok := x.resource.(resources.OwnStopper); ok {
		what = ownStopper.Others(ctx, listed)
	} else if k, _ := kinds.Lookup(x.config.Kind()); !listed && !k.Programs {
		if running, err := k.Running(ctx, x.config, r.nodeEnv()); running && err == nil {
			what = x.resource.Describe() + " is running"
		}
	}
	if what == "" {
		return none
	}
	code := reason.NotOfGroup
	if listed {
		code = reason.PlaceTaken
	}
	return reason.New(code, "node", string(r.opts.Self), "what", what, "group", string(req.Group), "resource", x.resource.Describe())
}

// PlacesTaken lists what somebody else has in the place of resources, as long as it is there.
func (r *Resources) PlacesTaken() (out []reason.Reason) {
	r.mu.Lock()
	var list []*instance
	for _, x := range r.instances {
		if why, _ := x.occupant.get(); !why.IsZero() {
			list = append(list, x)
		}
	}
	r.mu.Unlock()
	for _, x := range list {
		why, stale := x.occupant.get()
		if req := x.lastStop.Load(); stale && req != nil {
			why = r.findOccupant(context.Background(), x, *req)
			x.occupant.set(why)
		}
		if !why.IsZero() {
			out = append(out, why)
		}
	}
	return out
}
