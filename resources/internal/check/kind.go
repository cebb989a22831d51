package check

import (
	"context"
	"errors"
	"path/filepath"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kind"
)

// The schedule of a check whose entry does not set one.
const (
	DefaultInterval = 2 * time.Second
	DefaultTimeout  = 5 * time.Second
	DefaultRise     = 1
	DefaultFall     = 3
)

// maxTextBytes limits each text in the entry of a check, because the Raft log stores it.
const maxTextBytes = 4096

// Kinds lists the kinds of checks. Their Read functions set the ID to KIND:TARGET, in which the target contains no
// secret.
var Kinds = []kind.Kind{newKind(httpKeys), newKind(tcpKeys), newKind(loginKeys), newKind(commandKeys)}

// options is a pointer to the settings of one kind of check, which the Raft log stores as JSON.
type options[T any] interface {
	*T
	// crossCheck reports keys that contradict each other. at holds the position of each key that is present.
	crossCheck(e *clusterfile.Entry, at map[string]clusterfile.Position)
	// target names what is checked.
	target() string
	newProber(id ids.Resource, on kind.Node) (prober, error)
}

func newKind[T any, P options[T]](keys clusterfile.Keys[T]) kind.Kind {
	name := keys[0].Name
	return kind.Kind{
		Name: name,
		Keys: keys.Specs(),
		Read: func(e *clusterfile.Entry, c *state.ResourceConfig) {
			o, at := P(new(T)), map[string]clusterfile.Position{}
			for key, f := range keys.Read(e, o) {
				at[key] = f.Key
			}
			if !e.Bad() {
				o.crossCheck(e, at)
				c.ID, c.Other = ids.Resource(name+":"+o.target()), state.NewOther(name, o)
				if cmd, ok := any(o).(*commandOptions); ok && len(cmd.FileArgs) > 0 {
					c.Other.Format = state.RuleArgumentFiles.Format()
				} else if name == loginKind {
					c.Other.Format = state.RuleLoginCheck.Format()
				}
			}
		},
		New: func(c state.ResourceConfig, on kind.Node) (resources.Resource, error) {
			o := P(new(T))
			if err := c.Other.DecodeOptions(o); err != nil {
				return nil, err
			}
			p, err := o.newProber(c.ID, on)
			if err != nil {
				return nil, err
			}
			x := &check{conf: c, prober: p}
			if on.Cluster != nil {
				return &clone{check: x, wake: on.Cluster.Wake, status: undecided}, nil
			}
			return x, nil
		},
		Running: func(context.Context, state.ResourceConfig, kind.Node) (bool, error) { return false, nil },
		Shared:  func(state.ResourceConfig) bool { return true },
	}
}

// readRawText reads text that may contain line breaks, and must not be empty.
func readRawText(e *clusterfile.Entry, f clusterfile.Field, example string) string {
	s, ok := e.RawText(f, f.Name, example)
	switch {
	case !ok:
	case s == "":
		e.Fail(f.Pos(), "write "+example, "'%s' is empty", f.Name)
	case len(s) > maxTextBytes:
		e.Fail(f.Pos(), "shorten it", "'%s' has %d bytes, but the maximum is %d", f.Name, len(s), maxTextBytes)
	}
	return s
}

// readPath reads the absolute path of a file that each node reads locally.
func readPath(e *clusterfile.Entry, f clusterfile.Field, example string) string {
	s, ok := e.Text(f, f.Name, "the path of a file, such as "+example)
	if ok && (!filepath.IsAbs(s) || len(s) > maxTextBytes) {
		// The value is not quoted, because it may be the secret that belongs into the file.
		e.Fail(f.Pos(), "write the full path, such as "+example, "'%s' is not an absolute path", f.Name)
	}
	return s
}

func readServerName(e *clusterfile.Entry, f clusterfile.Field) string {
	const example = "the name in the server's certificate, such as www.example.org"
	s, ok := e.Text(f, f.Name, example)
	if ok && !isHost(s) {
		e.Fail(f.Val, "write "+example, "'server_name' is not a host name")
	}
	return s
}

// clone is this node's instance of a check that runs on every node of its group. It implements resources.Replica,
// so the planner places the group only on a node where the check passes.
type clone struct {
	check *check
	wake  func()

	// status changes only after rise or fall probes in a row, because each change is written to the Raft log.
	status              resources.ReplicaStatus
	successes, failures int
	nextProbeAt         time.Time
}

// undecided is the status of a check that has neither risen nor fallen yet.
var undecided = resources.ReplicaStatus{Is: state.CopyBusy, Why: "the check has not passed yet"}

// Tend makes a probe if one is due. A probe changes nothing, so it is also made while picket may not manage the node.
func (c *clone) Tend(ctx context.Context, _ resources.View) resources.ReplicaStatus {
	if wait := time.Until(c.nextProbeAt); wait > 0 { // A change in the cluster has caused this call.
		time.AfterFunc(wait, c.wake)
		return c.status
	}
	err := c.check.Monitor(ctx)
	if errors.Is(ctx.Err(), context.Canceled) {
		return c.status
	}
	c.nextProbeAt = time.Now().Add(c.check.conf.Monitor)
	switch {
	case err == nil:
		if c.successes, c.failures = c.successes+1, 0; c.successes >= c.check.conf.Check.Rise {
			c.status = resources.ReplicaStatus{Is: state.CopyReady}
		}
	case errors.Is(err, resources.ErrNotAsked) && c.status.Is == state.CopyReady:
		c.status.Why = err.Error()
	default:
		if c.successes, c.failures = 0, c.failures+1; c.failures == c.check.conf.Check.Fall && c.status.Is != state.CopyFailed {
			c.status = resources.ReplicaStatus{Is: state.CopyFailed, Why: err.Error()}
		}
	}
	return c.status
}

// Halt forgets the results of earlier probes.
func (c *clone) Halt(context.Context) error {
	*c = clone{check: c.check, wake: c.wake, status: undecided}
	return nil
}

// Start does nothing, because the group is assigned only to a node where the check passes.
func (c *clone) Start(context.Context, ids.Epoch, bool) error { return nil }

// Stop does nothing, because the probes continue when the group leaves the node.
func (c *clone) Stop(context.Context) error { return nil }

// Monitor does nothing, because Tend makes the probes.
func (c *clone) Monitor(context.Context) error { return nil }

// Describe returns the name of the check.
func (c *clone) Describe() string { return c.check.Describe() }
