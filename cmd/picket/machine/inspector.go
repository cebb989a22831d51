package machine

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/clone"
	"github.com/picket-ha/picket/resources/kind"
	"github.com/picket-ha/picket/resources/kinds"
	"github.com/picket-ha/picket/resources/ocf"
	"github.com/picket-ha/picket/resources/process"
)

// agentMetadataTimeout bounds the call of an agent for its metadata when a file is applied.
const agentMetadataTimeout = 5 * time.Second

// Inspector reads the state of resources on this machine and can change nothing. It makes a resource for each
// question and closes it again.
type Inspector struct {
	opts     ResourceOptions
	programs lazySupervisor
}

// NewInspector is for a node that runs no resources.
func NewInspector(o ResourceOptions) *Inspector { return &Inspector{opts: o} }

// nodeEnv is what every resource is given of this node.
func (insp *Inspector) nodeEnv() kind.Node {
	return kind.Node{
		Name:     insp.opts.Self,
		Log:      insp.opts.Log,
		Shadow:   insp.opts.Shadow,
		StateDir: insp.opts.Kept,
		Programs: func() (*process.Supervisor, error) { return insp.programs.get(insp.opts) },
		Tools:    func() (string, error) { return insp.programs.installShims(filepath.Join(insp.opts.Kept, agentsDir)) },
	}
}

// Running reports whether a resource runs on this machine, whoever started it. The error says why that is unknown.
func (insp *Inspector) Running(ctx context.Context, c state.ResourceConfig) (bool, error) {
	k, ok := kinds.Lookup(c.Kind())
	if !ok {
		return false, fmt.Errorf("resource %s %w", c.ID, errUnknownKind)
	}
	if c.RunsEverywhere() {
		return false, nil // the owner has nothing that others have not
	}
	return k.Running(ctx, c, insp.nodeEnv())
}

// Replica makes this node's copy of a resource.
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
	if c.Copies == state.Cloned {
		return clone.New(r, func(ctx context.Context) (bool, error) { return k.Running(ctx, c, env) }, cluster.Wake), nil
	}
	x, ok := r.(resources.Replica)
	if !ok {
		return nil, fmt.Errorf("resource %s does not support replication", c.ID)
	}
	return x, nil
}

// Process names the process of a running resource; empty if the kind cannot tell.
func (insp *Inspector) Process(ctx context.Context, c state.ResourceConfig) string {
	if k, ok := kinds.Lookup(c.Kind()); ok && k.Process != nil {
		return k.Process(ctx, c, insp.nodeEnv())
	}
	return ""
}

// Name describes a resource for people.
func (insp *Inspector) Name(c state.ResourceConfig) string {
	x, done, err := insp.openResource(c)
	if err != nil {
		return string(c.ID)
	}
	defer done()
	return x.Describe()
}

// Containment says how the processes of agents are kept together; empty if this daemon has run none.
func (insp *Inspector) Containment() string { return insp.programs.containment() }

// Close releases what is open. Services go on.
func (insp *Inspector) Close() error { return insp.programs.close() }

// openResource makes a resource for one question; done closes it.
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

// Examine returns what would keep a resource from starting here, or nil.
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
	if insp, ok := x.(resources.Examiner); ok {
		return insp.Examine(ctx)
	}
	return nil
}

// Twin returns what is wrong if another node returns the same text, such as one reservation key for two
// machines; empty for nothing.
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

// LeastTimes returns the least times that a resource needs on this machine for its start, its stop and between two
// checks; false if it names none.
func (insp *Inspector) LeastTimes(ctx context.Context, c state.ResourceConfig) (l config.RequiredTimes, ok bool) {
	x, done, err := insp.openResource(c)
	if err != nil {
		return l, false
	}
	defer done()
	if ctx.Err() != nil {
		return l, false
	}
	t, ok := x.(resources.TimeoutAdvisor)
	if ok {
		l.Start, l.Stop = t.Least(ctx)
		l.Asked = kinds.HasAdvisedTimeouts(c)
	}
	if p, advises := x.(resources.MonitorAdvisor); advises {
		l.Interval, _ = p.Checks(ctx)
	}
	return l, ok
}

// Agent reads the metadata of a resource's agent.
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
