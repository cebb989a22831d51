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
	"github.com/picket-ha/picket/resources/deadline"
	"github.com/picket-ha/picket/resources/kinds"
	"github.com/picket-ha/picket/resources/process"
)

// RunResource runs one start, stop or health check of a resource, and reports the progress of starts and stops
// as events. After a successful start, info describes the timing of the resource's health checks.
func (r *Resources) RunResource(ctx context.Context, c state.ResourceConfig, req resources.Request, claim driver.Claim) (info resources.StartInfo, err error) {
	x, err := r.acquireInstance(c)
	if err != nil {
		return info, err
	}
	defer r.releaseInstance(x)
	ctx, finish := r.FailedActions.watch(ctx, c, req.Op)
	defer func() { finish(err != nil) }()
	defer func() { x.mayBeRunning.Store(req.Op != resources.OpStop || err != nil) }()
	if req.Op != resources.OpStop {
		x.claim.Store(&claim)
	}
	var begun, done reason.Code
	var run func() error
	switch req.Op {
	case resources.OpStart:
		x.lastStart.Store(&req)
		x.group.Store(string(req.Group))
		x.occupant.set(reason.Reason{})
		begun, done = reason.ResourceAcquiring, reason.ResourceAcquired
		run = func() error { return r.start(ctx, x, req, claim) }
	case resources.OpStop:
		x.lastStop.Store(&req)
		begun, done = reason.ResourceReleasing, reason.ResourceReleased
		run = func() error { return r.stop(ctx, x, req) }
	default:
		return r.monitor(ctx, x, req)
	}
	if c.RunsEverywhere() { // Such a resource does not start or stop with the group, so there are no events.
		return info, run()
	}
	what := x.resource.Describe()
	// A failed stop is retried every second. Every failure is logged, but only the first one is an event.
	repeated := x.failedOp.Load() == string(req.Op)
	r.report(req, !repeated, reason.New(begun, "what", what))
	began := time.Now()
	err = flattenError(run())
	ms := strconv.FormatInt(time.Since(began).Milliseconds(), 10)
	if err != nil && errors.Is(ctx.Err(), context.Canceled) {
		return info, err // A newer operation has cancelled this one, and will report its own result.
	}
	if errors.Is(err, resources.ErrAdvancing) {
		x.failedOp.Store(string(req.Op)) // The operation is retried immediately, and the retry should not be announced.
		r.report(req, true, reason.New(reason.ResourceAdvancing,
			"what", what,
			"why", err.Error(),
			"ms", ms,
			"node", string(r.opts.Self),
		))
		return info, err
	}
	if err != nil {
		err = addBusyHoldersToError(ctx, x.resource, req.Op, err)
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

// flattenError returns an error whose message is on a single line. errors.Join puts each error on a line of its
// own.
func flattenError(err error) error {
	if err == nil || !strings.Contains(err.Error(), "\n") {
		return err
	}
	return singleLineError{err}
}

// singleLineError wraps an error and replaces the newlines in its message with semicolons.
type singleLineError struct{ error }

func (e singleLineError) Error() string { return strings.ReplaceAll(e.error.Error(), "\n", "; ") }

func (e singleLineError) Unwrap() error { return e.error }

// collectStartInfo returns the health check timing of a resource that has just started. It also warns if the
// stop timeout is shorter than the resource's author advises.
func (r *Resources) collectStartInfo(ctx context.Context, c state.ResourceConfig, req resources.Request, x resources.Resource) (info resources.StartInfo) {
	if kinds.HasAdvisedTimeouts(c) {
		r.warnIfStopTimeoutTooShort(ctx, c, req, x)
	}
	if p, ok := x.(resources.MonitorAdvisor); ok {
		_, info.Patience = p.Checks(ctx)
	}
	if s, ok := x.(resources.Settler); ok {
		info.Settles = s.Settles()
	}
	if c.Copies == "" { // A replica is busy after its promotion, and the rest of the group must not wait for it.
		info.Coverage = r.opts.ServiceDeadlines.checkCoverage(ctx, c, x)
	}
	return info
}

// start starts a resource. It first stops any duplicates that were started outside picket, and claims the
// resource's disk.
func (r *Resources) start(ctx context.Context, x *instance, req resources.Request, claim driver.Claim) error {
	if d := r.opts.Deadlines; d != nil && x.config.IP != nil {
		if err := d.awaitAdoption(ctx); err != nil {
			return err
		}
	}
	if err := r.stopDuplicates(ctx, req); err != nil {
		return err
	}
	if err := x.disks.CheckStart(ctx, req.Adopt); err != nil {
		return err
	}
	if err := claimBeforeStart(ctx, x.config, claim); err != nil {
		return err
	}
	if err := r.opts.ServiceDeadlines.attach(ctx, req.Group, x.config, x.resource, r.mustStartWithFilter(x.config, req)); err != nil {
		return err
	}
	return x.resource.Start(ctx, req.Epoch, req.Adopt)
}

// monitor runs a health check. A failure does not count if the deadline has kept the group's services from answering.
func (r *Resources) monitor(ctx context.Context, x *instance, req resources.Request) (info resources.StartInfo, err error) {
	if !req.Unstarted {
		if err := x.disks.Check(ctx, false); err != nil {
			return info, err
		}
	}
	services, began := r.opts.ServiceDeadlines, deadline.Now()
	if req.Unstarted {
		err = r.checkUnstarted(ctx, x, req)
	} else {
		err = runHealthCheck(ctx, x.resource, req.Depth)
	}
	err = flattenError(err)
	switch {
	case err == nil && req.Unstarted: // Coverage is known only after a start.
	case err == nil:
		info.Coverage = services.checkCoverage(ctx, x.config, x.resource)
	case !x.config.IsStorage() && (services.wasSilentSince(r.opts.State(), req.Group, began) || r.opts.Silenced.wasSilentSince(req.Group, began)):
		err = fmt.Errorf("%w while the lease renewal was overdue: %w", resources.ErrNotAsked, err)
	}
	return info, err
}

// checkUnstarted checks a resource that only an earlier process has started. If its health check depends on what the start has found,
// only its presence is tested.
func (r *Resources) checkUnstarted(ctx context.Context, x *instance, req resources.Request) error {
	if o, ok := x.resource.(resources.Observable); ok {
		x.group.Store(string(req.Group)) // A new path to a reserved disk is registered only under the group's lease grants.
		o.Observe(req.Epoch)
		return x.resource.Monitor(ctx)
	}
	running, err := r.Running(ctx, x.config)
	_, hasExitCode := errors.AsType[*process.Failure](err)
	switch {
	case hasExitCode && x.config.OCF != nil: // A promotable agent reports a failed primary in this way.
		return fmt.Errorf("%w: %w", resources.ErrUnsure, err)
	case err != nil:
		return fmt.Errorf("%w: %w", resources.ErrNotAsked, err)
	case running:
		return nil
	case x.config.Copies == state.Promoted:
		return fmt.Errorf("%s is not running as the primary", x.resource.Describe())
	}
	return fmt.Errorf("%s is not active", x.resource.Describe())
}

// runHealthCheck runs a health check of the given depth, or the basic check if the resource has no deeper one.
func runHealthCheck(ctx context.Context, r resources.Resource, depth int) error {
	if d, ok := r.(resources.DeepMonitor); ok && depth > 0 {
		return d.MonitorDepth(ctx, depth)
	}
	return r.Monitor(ctx)
}

// holdersTimeout limits the search for the processes that keep a resource from stopping. The runner waits that
// much longer for a result after the operation's timeout.
const holdersTimeout = 100 * time.Millisecond

// addBusyHoldersToError extends the error of a failed stop with a description of what keeps the resource busy, if the
// resource can provide one.
func addBusyHoldersToError(ctx context.Context, r resources.Resource, op resources.Op, err error) error {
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

// report logs an action on a resource. If event is true, it also emits an event. Callers pass false for a
// repetition.
func (r *Resources) report(req resources.Request, event bool, why reason.Reason) {
	text := why.Text()
	if event {
		ev := control.NewEvent("resource", why)
		ev.Node, ev.Group = string(r.opts.Self), string(req.Group)
		ev.Args = append([]control.Arg{
			{Key: "resource", Value: string(req.Resource)},
			{Key: "epoch", Value: strconv.FormatUint(uint64(req.Epoch), 10)},
		}, ev.Args...)
		r.opts.OnEvent(ev)
	}
	if why.Code.Severity() >= reason.Warning {
		r.opts.Log.Warn(text, "code", why.Code, "group", req.Group, "epoch", req.Epoch)
	} else {
		r.opts.Log.Info(text, "group", req.Group, "epoch", req.Epoch)
	}
}

// Prepare performs the part of a start that claims nothing. former is the node that still runs the resource, or
// "" if there is none.
func (r *Resources) Prepare(ctx context.Context, c state.ResourceConfig, former ids.Node) {
	x, err := r.acquireInstanceToPrepare(c)
	if err != nil {
		return // A start does not depend on the preparation, and reports its own errors.
	}
	defer r.releaseInstance(x)
	if p, ok := x.resource.(resources.Preparer); ok {
		x.formerOwner.Store(string(former))
		p.Prepare(ctx)
	}
}

// warnIfStopTimeoutTooShort warns if an agent's stop timeout is shorter than the agent advises. That happens if the
// configuration was applied before the agents were queried, or if an operator chose the shorter timeout.
func (r *Resources) warnIfStopTimeoutTooShort(ctx context.Context, c state.ResourceConfig, req resources.Request, res resources.Resource) {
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
	if _, need, err := t.Least(ctx); err == nil && have < need {
		r.report(req, true, reason.New(reason.ResourceHurried, "what", res.Describe(), "have", have.String(), "need", need.String()))
	}
}

// reportProcessesToKill logs the processes that a stop is about to kill. It emits an event only once in a series of
// failed stops.
func (r *Resources) reportProcessesToKill(x *instance, who string) {
	if req := x.lastStop.Load(); req != nil {
		r.report(*req, x.failedOp.Load() != string(resources.OpStop), reason.New(reason.ResourceInTheWay, "what", x.resource.Describe(), "who", who))
	}
}
