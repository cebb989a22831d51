package machine

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/clone"
	"github.com/picket-ha/picket/resources/kind"
	"github.com/picket-ha/picket/resources/kinds"
	"github.com/picket-ha/picket/resources/ocf"
	"github.com/picket-ha/picket/resources/process"
)

// agentMetadataTimeout limits the call that reads an agent's metadata when a cluster configuration is applied.
const agentMetadataTimeout = 5 * time.Second

// Inspector reads the state of resources on this machine, and has no methods that start or stop them. It
// creates a resource for each query and closes it afterward.
type Inspector struct {
	opts     ResourceOptions
	programs lazySupervisor
}

// NewInspector returns a standalone Inspector, for a node that runs no resources.
func NewInspector(o ResourceOptions) *Inspector { return &Inspector{opts: o} }

// nodeEnv returns the description of this node that is passed to every resource.
func (insp *Inspector) nodeEnv() kind.Node {
	return kind.Node{
		Name:     insp.opts.Self,
		Log:      insp.opts.Log,
		Shadow:   insp.opts.Shadow,
		StateDir: insp.opts.Kept,
		RunDir:   insp.opts.Run,
		Programs: func() (*process.Supervisor, error) { return insp.programs.get(insp.opts) },
		Tools:    func() (string, error) { return insp.programs.installShims(filepath.Join(insp.opts.Kept, agentsDir)) },
	}
}

// Running reports whether a resource is running on this machine, regardless of who started it. It returns an
// error if that cannot be determined.
func (insp *Inspector) Running(ctx context.Context, c state.ResourceConfig) (bool, error) {
	k, ok := kinds.Lookup(c.Kind())
	if !ok {
		return false, fmt.Errorf("resource %s %w", c.ID, errUnknownKind)
	}
	if c.RunsEverywhere() {
		return false, nil // The owner runs nothing that the other nodes do not also run.
	}
	return k.Running(ctx, c, insp.nodeEnv())
}

// Replica creates this node's replica of a resource, without starting it.
func (insp *Inspector) Replica(c state.ResourceConfig, cluster resources.Cluster) (resources.Replica, error) {
	k, ok := kinds.Lookup(c.Kind())
	if !ok {
		return nil, fmt.Errorf("resource %s %w", c.ID, errUnknownKind)
	}
	env := insp.nodeEnv()
	env.Cluster = cluster
	r, err := k.New(c, env)
	if err != nil {
		return nil, err
	}
	if c.Copies == state.Cloned && !c.IsCheck() {
		x := clone.New(r, func(ctx context.Context) (bool, error) { return k.Running(ctx, c, env) }, cluster.Wake)
		x.IsPassive = func() bool { return cluster.View().Passive }
		return x, nil
	}
	x, ok := r.(resources.Replica)
	if !ok {
		return nil, fmt.Errorf("resource %s does not support replication", c.ID)
	}
	return x, nil
}

// Process describes the process of a running resource. It returns "" if the resource's kind cannot identify a
// process.
func (insp *Inspector) Process(ctx context.Context, c state.ResourceConfig) string {
	if k, ok := kinds.Lookup(c.Kind()); ok && k.Process != nil {
		return k.Process(ctx, c, insp.nodeEnv())
	}
	return ""
}

// Name returns a human-readable description of a resource, or its ID if the resource cannot be created.
func (insp *Inspector) Name(c state.ResourceConfig) string {
	x, done, err := insp.openResource(c)
	if err != nil {
		return string(c.ID)
	}
	defer done()
	return x.Describe()
}

// Containment describes the mechanism that tracks the processes of agents. It returns "" if this daemon has not
// run an agent yet.
func (insp *Inspector) Containment() string { return insp.programs.containment() }

// Close releases the Inspector's process supervisor. Services keep running.
func (insp *Inspector) Close() error { return insp.programs.close() }

// openResource creates a resource for a single query. The caller must call done to close it.
func (insp *Inspector) openResource(c state.ResourceConfig) (r resources.Resource, done func(), err error) {
	k, ok := kinds.Lookup(c.Kind())
	if !ok {
		return nil, nil, fmt.Errorf("resource %s %w", c.ID, errUnknownKind)
	}
	if r, err = k.New(c, insp.nodeEnv()); err != nil {
		return nil, nil, err
	}
	return r, func() { _ = (&instance{resource: r}).close() }, nil
}

// Examine returns the obstacle that would prevent a resource from starting on this node, or nil if it finds
// none.
func (insp *Inspector) Examine(ctx context.Context, c state.ResourceConfig) *resources.Obstacle {
	if ctx.Err() != nil {
		return nil
	}
	x, done, err := insp.openResource(c)
	if errors.Is(err, errUnknownKind) {
		return &resources.Obstacle{
			Text: fmt.Sprintf("the version of picket on this node does not support resources such as %s: upgrade it", c.ID),
			Sure: true,
		}
	}
	if err != nil {
		return &resources.Obstacle{Text: err.Error()}
	}
	defer done()
	if obstacle := kinds.ExamineAgentStorage(ctx, c); obstacle != nil {
		return obstacle
	}
	if insp, ok := x.(resources.Examiner); ok {
		return insp.Examine(ctx)
	}
	return nil
}

// Probe tries a built-in health check once. It returns why the check fails, or "" if it passes or the result is
// unknown.
func (insp *Inspector) Probe(ctx context.Context, c state.ResourceConfig) string {
	x, done, err := insp.openResource(c)
	if err != nil {
		return ""
	}
	defer done()
	if p, ok := x.(resources.Prober); ok {
		if err := p.Probe(ctx); err != nil {
			return err.Error()
		}
	}
	return ""
}

// Twin describes the problem that exists if another node returns the same text for the resource, for example
// that two machines share one reservation key. It returns "" if the resource has nothing that must be unique to
// a node.
func (insp *Inspector) Twin(ctx context.Context, c state.ResourceConfig) string {
	x, done, err := insp.openResource(c)
	if err != nil {
		return ""
	}
	defer done()
	if t, ok := x.(resources.IdentityReporter); ok {
		return t.Twin(ctx)
	}
	return ""
}

// LeastTimes returns the minimum start timeout, stop timeout and health check interval that a resource needs on
// this machine. ok is false if the resource specifies no minimum timeouts.
func (insp *Inspector) LeastTimes(ctx context.Context, c state.ResourceConfig) (l config.RequiredTimes, ok bool) {
	x, done, err := insp.openResource(c)
	if err != nil {
		return config.RequiredTimes{Unread: err.Error()}, true
	}
	defer done()
	t, ok := x.(resources.TimeoutAdvisor)
	if ok {
		if l.Start, l.Stop, err = t.Least(ctx); err != nil {
			return config.RequiredTimes{Unread: err.Error()}, true
		}
		l.Asked = kinds.HasAdvisedTimeouts(c)
	}
	if p, advises := x.(resources.MonitorAdvisor); advises {
		l.Interval, _ = p.Checks(ctx)
	}
	return l, ok
}

// Agent reads the metadata of a resource's agent. c must describe an OCF resource.
func (insp *Inspector) Agent(ctx context.Context, c state.ResourceConfig) (ocf.Metadata, error) {
	ctx, cancel := context.WithTimeout(ctx, agentMetadataTimeout)
	defer cancel()
	x, done, err := insp.openResource(c)
	if err != nil {
		return ocf.Metadata{}, err
	}
	defer done()
	return x.(*ocf.Agent).Metadata(ctx)
}
