package operate

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/config"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/resources/ocf"
)

// Options is what New needs.
type Options struct {
	cluster.Cluster
	Log *slog.Logger
	// Name is the cluster's.
	Name string
	// Shadow says that this is a shadow cluster: it touches no machine, and sends nobody alerts of what did not
	// happen.
	Shadow bool
	// CA identifies the cluster in a token.
	CA func() pki.CA
	// View returns what this node sees now.
	View func(context.Context) (core.View, error)
	// Founded waits a short time until the log of a new cluster has its first entries.
	Founded func(context.Context) bool
	// StepDown hands the leadership over.
	StepDown func(context.Context) error
	// Examine asks the nodes about a cluster file, and adds to the answer what they lack.
	Examine func(context.Context, *config.Cluster, state.State, control.Operation, *control.Answer) (Examination, error)
	// Lacks asks the nodes now what they could not start.
	Lacks func(context.Context) []plan.StartBlocker
	// AskCopy has this node's copy of a resource answer a program.
	AskCopy func(context.Context, ids.Resource, []string) (out string, code int, err error)
	// Agent reads the metadata of a resource's agent on this machine.
	Agent func(context.Context, state.ResourceConfig) (ocf.Metadata, error)
	// CheckDevice checks a fence device from this node now, and tells the planner.
	CheckDevice func(ids.Node, state.FenceDevice) plan.DeviceFact
	// Alive asks all nodes for signs of life of a node, and returns them, or "".
	Alive func(context.Context, ids.Node) string
	// Outlived returns when a node's kernel recently answered although its daemon was silent, or "".
	Outlived func(context.Context, ids.Node) string
	// JoinCommand is the command for a machine that joins with that token.
	JoinCommand func(token string) string
	Logins      Logins
	// Drill drills a watchdog. PrepareDrill refuses the drill of a fence device if anything depends on its node.
	// If that node is this one, another node leads first.
	Drill        func(context.Context, control.Operation) (control.Answer, error)
	PrepareDrill func(context.Context, ids.Node) error
	RotateKey    func(ctx context.Context, who string) (control.Answer, error)
	RotateCA     func(ctx context.Context, who string) (control.Answer, error)
	Reload       func(context.Context) (control.Answer, error)
	// TryPlace says why this node could not take a third vote at a place. Post hands the core an event.
	TryPlace func(context.Context, vote.Place) error
	Post     func(core.Event)
	// TestAlerts makes every node send a test to every target of 'alerts:'.
	TestAlerts func(context.Context) (control.Answer, error)
}

// Operations carries out operations, here or by calling the leader.
type Operations struct {
	Options
	verbs   map[string]Verb
	answers answerCache
}

// New also registers the answers to other nodes.
func New(o Options, calls cluster.CallMux) *Operations {
	r := &Operations{Options: o, verbs: map[string]Verb{}}
	calls.Handle(callCheckWitnessStore, r.handleCheckWitnessStore)
	for _, v := range verbs {
		r.verbs[v.Kind] = v
	}
	calls.Handle(callOperate, r.handleForwarded)
	calls.Handle(callCheckFence, func(_ context.Context, c cluster.Call) ([]byte, error) {
		return json.Marshal(r.checkDevicesLocally(ids.Node(c.Body)))
	})
	return r
}

// callOperate passes an operation on to the leader.
const callOperate = "operate"

// Check returns what is wrong with the form of an operation.
func (r *Operations) Check(op control.Operation) *control.Error { return Check(op) }

// leaderTimeout is how long a command waits for a leader. An election takes a second or two (consensus/DESIGN.md, "Timing"),
// and an operator who types a command during a fault should not have to know that.
const leaderTimeout = 3 * time.Second

// Operate carries out an operation. If another node leads, that one does it, and is told the operator's name.
// Nothing happens while there is no leader, so it is tried again.
func (r *Operations) Operate(ctx context.Context, op control.Operation) (control.Answer, error) {
	if runHere := r.verbs[op.Kind].RunHere; runHere != nil {
		return runHere(ctx, r, op)
	}
	for deadline := time.Now().Add(leaderTimeout); ; {
		last := time.Now().After(deadline)
		a, err := r.sendToLeader(ctx, op)
		if !cluster.IsNoLeader(err) || last {
			return a, err
		}
		select {
		case <-ctx.Done():
			return a, err
		case <-time.After(100 * time.Millisecond):
		}
	}
}

func (r *Operations) sendToLeader(ctx context.Context, op control.Operation) (control.Answer, error) {
	forwarded := op
	forwarded.Operator += " at " + string(r.Self())
	b, err := json.Marshal(forwarded)
	if err != nil {
		return control.Answer{}, err
	}
	out, leader, err := cluster.CallLeader(ctx, r, r.Call, callOperate, b)
	var re *mesh.RemoteError
	switch {
	case leader == r.Self():
		return r.runOnLeader(ctx, op)
	case errors.As(err, &re):
		return control.Answer{}, ExplainUnknownOperation(cluster.FromRemote(re), op, string(leader)+", the leader,")
	case cluster.IsNoLeader(err):
		return control.Answer{}, err
	case err != nil:
		return control.Answer{}, &control.Error{
			Class:  control.ClassUnknown,
			Text:   "the leader did not respond: " + err.Error(),
			Action: "the command may still take effect; check picket status before you repeat it",
		}
	}
	var a control.Answer
	if err := json.Unmarshal(out, &a); err != nil {
		return a, err
	}
	return noteIfNotExamined(op, a, leader), CheckFinalized(a, op, string(leader)+", the leader,")
}

// handleForwarded carries out an operation that another node passed on.
func (r *Operations) handleForwarded(ctx context.Context, c cluster.Call) ([]byte, error) {
	if v, err := r.View(ctx); err != nil || !v.Leading {
		return nil, cluster.ToRemote(cluster.NoLeader())
	}
	var op control.Operation
	if err := json.Unmarshal(c.Body, &op); err != nil {
		return nil, cluster.ToRemote(control.Usage("cannot decode the forwarded command: %v", err))
	}
	if err := Check(op); err != nil {
		return nil, cluster.ToRemote(err)
	}
	r.Log.Info("received an operator command from another node", "node", c.From, "kind", op.Kind, "operator", op.Operator)
	a, err := r.runOnLeader(ctx, op)
	if err != nil {
		return nil, cluster.ToRemote(err)
	}
	return json.Marshal(a)
}

// runOnLeader carries out an operation on the leader, and a repeated one only once.
func (r *Operations) runOnLeader(ctx context.Context, op control.Operation) (control.Answer, error) {
	if !r.Founded(ctx) {
		return control.Answer{}, cluster.NoLeader()
	}
	if op.ID == "" {
		return r.runVerb(ctx, op)
	}
	return r.runOnce(ctx, op)
}

func (r *Operations) runVerb(ctx context.Context, op control.Operation) (control.Answer, error) {
	switch v := r.verbs[op.Kind]; {
	case v.Run != nil:
		// It reads the state, and may answer without an entry: "nothing to change", or a refusal. A leader that is new, or
		// has a successor, would answer by what is no longer so.
		if err := r.CatchUp(ctx); err != nil {
			return control.Answer{}, err
		}
		return v.Run(ctx, r, op)
	case v.Command != nil:
		cmd, text := v.Command(op)
		return r.commit(ctx, op, cmd, text)
	}
	return control.Answer{}, control.Usage(unknownCommandFormat, op.Kind)
}

// HandOver hands the leadership over before an operation against this node itself. It never passes the
// operation on, because the answer would come back through a node that is being switched off. The node that
// asked finds the new leader by itself.
func HandOver(ctx context.Context, c cluster.Cluster, stepDown func(context.Context) error) error {
	if err := stepDown(ctx); err != nil {
		return control.Unavailable("",
			"this node is the leader and could not transfer leadership: "+err.Error(), "repeat the command from another node")
	}
	// An operation that is repeated at once must not find a node that still believes that it leads.
	for deadline := time.Now().Add(leaderTimeout); c.Leader() == c.Self() && time.Now().Before(deadline) && ctx.Err() == nil; {
		time.Sleep(20 * time.Millisecond)
	}
	return cluster.NoLeader()
}

func (r *Operations) handOver(ctx context.Context) error { return HandOver(ctx, r, r.StepDown) }

// refuseInShadow refuses what would touch a machine or a person where another cluster manager runs the services.
func (r *Operations) refuseInShadow(what string) error {
	if !r.Shadow {
		return nil
	}
	return cluster.Refusal(reason.New(reason.RefusedShadow, "what", what))
}
