package machine

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/driver"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kinds"
)

// RunResource runs one operation. After a successful start, info says how long a check may take.
func (r *Resources) RunResource(ctx context.Context, c state.ResourceConfig, req resources.Request, claim driver.Claim) (info resources.StartInfo, err error) {
	x, err := r.acquireInstance(c)
	if err != nil {
		return info, err
	}
	defer r.releaseInstance(x)
	defer func() { x.mayBeRunning.Store(req.Op != resources.OpStop || err != nil) }()
	if req.Op != resources.OpStop {
		x.claim.Store(&claim)
	}
	var begun, done reason.Code
	var run func() error
	switch req.Op {
	case resources.OpStart:
		x.lastStart.Store(&req)
		x.occupant.set(reason.Reason{})
		begun, done = reason.ResourceAcquiring, reason.ResourceAcquired
		run = func() error { return r.start(ctx, x, req, claim) }
	case resources.OpStop:
		x.lastStop.Store(&req)
		begun, done = reason.ResourceReleasing, reason.ResourceReleased
		run = func() error { return r.stop(ctx, x, req) }
	default:
		return info, flattenError(runHealthCheck(ctx, x.resource, req.Depth))
	}
	if c.RunsEverywhere() { // it neither comes nor goes with the group
		return info, run()
	}
	what := x.resource.Describe()
	// A failed stop is repeated every second. Only the first failure is an event; each is logged.
	repeated := x.failedOp.Load() == string(req.Op)
	r.report(req, !repeated, reason.New(begun, "what", what))
	began := time.Now()
	err = flattenError(run())
	ms := strconv.FormatInt(time.Since(began).Milliseconds(), 10)
	if err != nil && errors.Is(ctx.Err(), context.Canceled) {
		return info, err // it was cancelled for a newer operation, which reports
	}
	if errors.Is(err, resources.ErrAdvancing) {
		x.failedOp.Store(string(req.Op)) // it is repeated at once, and that is not reported again
		r.report(req, true, reason.New(reason.ResourceAdvancing,
			"what", what,
			"why", err.Error(),
			"ms", ms,
			"node", string(r.opts.Self),
		))
		return info, err
	}
	if err != nil {
		err = withHolders(ctx, x.resource, req.Op, err)
		x.failedOp.Store(string(req.Op))
		r.report(req, !repeated, reason.New(reason.ResourceTrouble,
			"op", string(req.Op),
			"what", what,
			"why", err.Error(),
			"ms", ms,
			"node", string(r.opts.Self),
			"group", string(req.Group),
		))
		return info, err
	}
	x.failedOp.Store("")
	r.report(req, true, reason.New(done, "what", what, "ms", ms))
	if req.Op != resources.OpStart {
		return info, nil
	}
	return r.collectStartInfo(ctx, c, req, x.resource), nil
}

// flattenError puts an error on one line: joined errors have a line each.
func flattenError(err error) error {
	if err == nil || !strings.Contains(err.Error(), "\n") {
		return err
	}
	return singleLineError{err}
}

type singleLineError struct{ error }

func (e singleLineError) Error() string { return strings.ReplaceAll(e.error.Error(), "\n", "; ") }

func (e singleLineError) Unwrap() error { return e.error }

// collectStartInfo reads the times that the author of a resource asks for, and returns those of its checks.
func (r *Resources) collectStartInfo(ctx context.Context, c state.ResourceConfig, req resources.Request, x resources.Resource) (info resources.StartInfo) {
	if kinds.HasAdvisedTimeouts(c) {
		r.reportShortTimeout(ctx, c, req, x)
	}
	if p, ok := x.(resources.MonitorAdvisor); ok {
		_, info.Patience = p.Checks(ctx)
	}
	if s, ok := x.(resources.Settler); ok {
		info.Settles = s.Settles()
	}
	return info
}

// start starts a resource. First it ends copies that somebody else started, and claims the disk.
func (r *Resources) start(ctx context.Context, x *instance, req resources.Request, claim driver.Claim) error {
	if err := r.stopDuplicates(ctx, req); err != nil {
		return err
	}
	if err := claimBeforeStart(ctx, x.config, claim); err != nil {
		return err
	}
	return x.resource.Start(ctx, req.Epoch, req.Adopt)
}

// runHealthCheck runs a check of the given depth, or the plain one if the resource has no other.
func runHealthCheck(ctx context.Context, r resources.Resource, depth int) error {
	if d, ok := r.(resources.DeepMonitor); ok && depth > 0 {
		return d.MonitorDepth(ctx, depth)
	}
	return r.Monitor(ctx)
}

// holdersTimeout bounds the search for what keeps a resource from stopping. The runner waits that long for an
// answer after the operation's time is up.
const holdersTimeout = 100 * time.Millisecond

// withHolders adds to the error of a failed stop what keeps the resource busy, if the resource can tell.
func withHolders(ctx context.Context, r resources.Resource, op resources.Op, err error) error {
	x, ok := r.(resources.HolderReporter)
	if !ok || op != resources.OpStop {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), holdersTimeout)
	defer cancel()
	if who := x.Holders(ctx); who != "" {
		return fmt.Errorf("%w; %s", err, who)
	}
	return err
}

// report logs what was done with a resource. It is also an event unless it is a repetition.
func (r *Resources) report(req resources.Request, event bool, why reason.Reason) {
	text := why.Text()
	if event {
		ev := control.EventOf("resource", why)
		ev.Node, ev.Group = string(r.opts.Self), string(req.Group)
		ev.Args = append([]control.Arg{
			{Key: "resource", Value: string(req.Resource)},
			{Key: "epoch", Value: strconv.FormatUint(uint64(req.Epoch), 10)},
		}, ev.Args...)
		r.opts.OnEvent(ev)
	}
	if reason.Explain(why.Code).Severity >= reason.Warning {
		r.opts.Log.Warn(text, "code", why.Code, "group", req.Group, "epoch", req.Epoch)
	} else {
		r.opts.Log.Info(text, "group", req.Group, "epoch", req.Epoch)
	}
}

// Prepare does the part of a start that claims nothing. former is the node that still runs the resource, or
// empty.
func (r *Resources) Prepare(ctx context.Context, c state.ResourceConfig, former ids.Node) {
	x, err := r.acquireInstance(c)
	if err != nil {
		return // the start reports it
	}
	defer r.releaseInstance(x)
	if p, ok := x.resource.(resources.Preparer); ok {
		x.formerOwner.Store(string(former))
		p.Prepare(ctx)
	}
}

// reportShortTimeout warns of an agent that has less time for a stop than it asks for. That happens when the
// file was applied before the agents were asked, and when a person wants it so.
func (r *Resources) reportShortTimeout(ctx context.Context, c state.ResourceConfig, req resources.Request, res resources.Resource) {
	t, ok := res.(resources.TimeoutAdvisor)
	conf := r.opts.State().Config
	g := conf.Group(req.Group)
	if !ok || g == nil {
		return
	}
	have := g.StopTimeout
	if c.StopTimeout > 0 {
		have = c.StopTimeout
	}
	if _, need := t.Least(ctx); have < need {
		r.report(req, true, reason.New(reason.ResourceHurried, "what", res.Describe(), "have", have.String(), "need", need.String()))
	}
}

// reportBlocker says what a stop is about to kill. It does so once in a row of failed stops.
func (r *Resources) reportBlocker(x *instance, who string) {
	if req := x.lastStop.Load(); req != nil {
		r.report(*req, x.failedOp.Load() != string(resources.OpStop), reason.New(reason.ResourceInTheWay, "what", x.resource.Describe(), "who", who))
	}
}
