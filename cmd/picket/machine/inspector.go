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

// agentTimeout bounds the call of an agent for its metadata when a file is applied.
const agentTimeout = 5 * time.Second

// Inspector reads the state of resources on this machine and can change nothing. It makes a resource for each
// question and closes it again.
type Inspector struct {
	o        ResourceOptions
	programs programs
}

// NewInspector is for a node that runs no resources.
func NewInspector(o ResourceOptions) *Inspector { return &Inspector{o: o} }

// node is what every resource is given of this node.
func (e *Inspector) node() kind.Node {
	return kind.Node{
		Name:     e.o.Self,
		Log:      e.o.Log,
		Shadow:   e.o.Shadow,
		StateDir: e.o.Kept,
		Programs: func() (*process.Supervisor, error) { return e.programs.get(e.o) },
		Tools:    func() (string, error) { return e.programs.tools(filepath.Join(e.o.Kept, agentsDir)) },
	}
}

// Running reports whether a resource runs on this machine, whoever started it. The error says why that is unknown.
func (e *Inspector) Running(ctx context.Context, c state.ResourceConfig) (bool, error) {
	k, ok := kinds.Lookup(c.Kind())
	if !ok {
		return false, fmt.Errorf("resource %s %w", c.ID, errUnknownKind)
	}
	if c.RunsEverywhere() {
		return false, nil // the owner has nothing that others have not
	}
	return k.Running(ctx, c, e.node())
}

// Replica makes this node's copy of a resource.
func (e *Inspector) Replica(c state.ResourceConfig, cluster resources.Cluster) (resources.Replica, error) {
	k, ok := kinds.Lookup(c.Kind())
	if !ok {
		return nil, fmt.Errorf("resource %s %w", c.ID, errUnknownKind)
	}
	on := e.node()
	on.Cluster = cluster
	r, err := k.New(c, on)
	if err != nil {
		return nil, err
	}
	if c.Copies == state.Cloned {
		return clone.New(r, func(ctx context.Context) (bool, error) { return k.Running(ctx, c, on) }, cluster.Wake), nil
	}
	x, ok := r.(resources.Replica)
	if !ok {
		return nil, fmt.Errorf("resource %s does not support replication", c.ID)
	}
	return x, nil
}

// Process names the process of a running resource; empty if the kind cannot tell.
func (e *Inspector) Process(ctx context.Context, c state.ResourceConfig) string {
	if k, ok := kinds.Lookup(c.Kind()); ok && k.Process != nil {
		return k.Process(ctx, c, e.node())
	}
	return ""
}

// Name describes a resource for people.
func (e *Inspector) Name(c state.ResourceConfig) string {
	x, done, err := e.look(c)
	if err != nil {
		return string(c.ID)
	}
	defer done()
	return x.Describe()
}

// Containment says how the processes of agents are kept together; empty if this daemon has run none.
func (e *Inspector) Containment() string { return e.programs.containment() }

// Close releases what is open. Services go on.
func (e *Inspector) Close() error { return e.programs.close() }

// look makes a resource for one question; done closes it.
func (e *Inspector) look(c state.ResourceConfig) (r resources.Resource, done func(), err error) {
	k, ok := kinds.Lookup(c.Kind())
	if !ok {
		return nil, nil, fmt.Errorf("resource %s %w", c.ID, errUnknownKind)
	}
	if r, err = k.New(c, e.node()); err != nil {
		return nil, nil, err
	}
	return r, func() { _ = (&instance{resource: r}).close() }, nil
}

// Examine returns what would keep a resource from starting here, or nil.
func (e *Inspector) Examine(ctx context.Context, c state.ResourceConfig) *resources.Obstacle {
	if ctx.Err() != nil {
		return nil
	}
	x, done, err := e.look(c)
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
	if e, ok := x.(resources.Examiner); ok {
		return e.Examine(ctx)
	}
	return nil
}

// Twin returns what is wrong if another node returns the same text, such as one reservation key for two
// machines; empty for nothing.
func (e *Inspector) Twin(ctx context.Context, c state.ResourceConfig) string {
	x, done, err := e.look(c)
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
func (e *Inspector) LeastTimes(ctx context.Context, c state.ResourceConfig) (l config.RequiredTimes, ok bool) {
	x, done, err := e.look(c)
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
	if p, paced := x.(resources.MonitorAdvisor); paced {
		l.Interval, _ = p.Checks(ctx)
	}
	return l, ok
}

// Agent reads the metadata of a resource's agent.
func (e *Inspector) Agent(ctx context.Context, c state.ResourceConfig) (ocf.Metadata, error) {
	ctx, cancel := context.WithTimeout(ctx, agentTimeout)
	defer cancel()
	x, done, err := e.look(c)
	if err != nil {
		return ocf.Metadata{}, err
	}
	defer done()
	return x.(*ocf.Agent).Metadata(ctx)
}
