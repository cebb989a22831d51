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
	// occupantCheckInterval is how often picket checks whether an occupant is still present, and
	// occupantCheckTimeout limits one such check.
	occupantCheckInterval = 5 * time.Second
	occupantCheckTimeout  = 200 * time.Millisecond
)

// occupant records a foreign object in the place of a resource that is not running on this node, such as
// another file system on its mount point. A zero reason means that there is none.
type occupant struct {
	mu        sync.Mutex
	why       reason.Reason
	checkedAt time.Time // time of the latest check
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

// stop stops a resource. If this node has not run the resource since it booted, only what provably belongs to
// the group is stopped. Units, scripts and agents cannot provide that proof, so they are stopped only on the
// nodes that the cluster configuration lists for the group. If a foreign object occupies the resource's place
// afterward, stop reports it once.
func (r *Resources) stop(ctx context.Context, x *instance, req resources.Request) error {
	ownStopper, ok := x.resource.(resources.OwnStopper)
	cleaner, cleans := x.resource.(resources.Cleaner)
	pauser, pauses := x.resource.(resources.Pauser)
	leaver, leaves := x.resource.(resources.Leaver)
	var err error
	switch {
	case req.Handover && pauses:
		pauser.Pause(ctx)
	case req.Right == resources.RightListed && cleans:
		err = cleaner.CleanUp(ctx)
	case req.Right == resources.RightOwner && leaves && !req.Restart:
		err = leaver.Leave(ctx)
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

// findOccupant describes the foreign object in the place of a stopped resource. It returns the zero Reason if
// there is none, or if the resource is no longer in the cluster configuration.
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

// PlacesTaken returns a reason for each foreign object that still occupies the place of a stopped resource,
// such as another file system on its mount point.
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
