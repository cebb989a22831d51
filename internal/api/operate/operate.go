package operate

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"time"

	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/plan"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/raftnode/pki"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/consensus/vote"
	"github.com/picket-ha/picket/internal/api/examine"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/daemon/cluster"
	"github.com/picket-ha/picket/internal/redact"
	"github.com/picket-ha/picket/resources/ocf"
)

// Options holds the dependencies of Operations.
type Options struct {
	cluster.Cluster
	Log *slog.Logger
	// Name is the name of the cluster.
	Name string
	// Shadow is true in a shadow cluster, which must not act on any machine or send alerts about things that
	// did not happen.
	Shadow bool
	// CA returns the current CA, whose fingerprint identifies the cluster in a join token.
	CA func() pki.CA
	// View returns this node's current view of the cluster.
	View func(context.Context) (core.View, error)
	// QuickView, if not nil, is a cheaper substitute for View whose plan may be outdated.
	QuickView func(context.Context) (core.View, error)
	// Render, if not nil, returns the status for a view, so that an answer describes an obstacle as the status does.
	Render func(core.View) control.Status
	// Founded waits briefly until the Raft log of a new cluster has its initial entries, and reports whether it
	// has.
	Founded func(context.Context) bool
	// StepDown transfers leadership to another node.
	StepDown func(context.Context) error
	// Examine checks the nodes against a new cluster configuration and adds their missing prerequisites to the
	// answer.
	Examine func(context.Context, *config.Cluster, state.State, control.Operation, *control.Answer) (examine.Examination, error)
	// Lacks examines the nodes now and returns the resources that they cannot start.
	Lacks func(context.Context) []plan.StartBlocker
	// FindRunning asks each node which of the given resources are running on it.
	FindRunning func(context.Context, map[ids.Node][]state.ResourceConfig) map[ids.Node]map[ids.Resource]bool
	// AskCopy passes the arguments of a helper program to this node's replica of a resource, and returns the
	// output and the exit code for that program.
	AskCopy func(context.Context, ids.Resource, []string) (out string, code int, err error)
	// AskReplicaOn passes an operator's request to the replica of a resource on any node, and returns the response.
	AskReplicaOn func(context.Context, ids.Node, ids.Resource, []string) (string, error)
	// Agent reads the metadata of a resource's OCF agent on this machine.
	Agent func(context.Context, state.ResourceConfig) (ocf.Metadata, error)
	// CheckDevice checks a fence device from this node now, and also reports the result to the planner.
	CheckDevice func(ids.Node, state.FenceDevice) plan.DeviceFact
	// Alive queries all nodes for signs of life of the given node. It returns a description of them, or "" if
	// there are none.
	Alive func(context.Context, ids.Node) string
	// Outlived describes when the given node's kernel recently responded although its daemon did not. It
	// returns "" if that has not happened.
	Outlived func(context.Context, ids.Node) string
	// JoinCommand returns the command line with which a machine joins using token.
	JoinCommand func(token string) string
	Logins      Logins
	// Drill runs a watchdog drill. PrepareDrill refuses the drill of a fence device if anything depends on the
	// device's node, and transfers leadership first if that node is this one.
	Drill        func(context.Context, control.Operation) (control.Answer, error)
	PrepareDrill func(context.Context, ids.Node) error
	// RotateKey and RotateCA rotate the heartbeat key and the CA on behalf of the operator who.
	RotateKey func(ctx context.Context, who string) (control.Answer, error)
	RotateCA  func(ctx context.Context, who string) (control.Answer, error)
	// Reload prepares the replacement of this node's daemon.
	Reload func(context.Context) (control.Answer, error)
	// TryPlace returns an error if this node could not claim the witness vote at the given witness store. Post
	// sends an event to the consensus core.
	TryPlace func(context.Context, vote.Place) error
	Post     func(core.Event)
	// PostponeFinalization keeps the upgrade from being finalized automatically, and returns until when.
	PostponeFinalization func(time.Duration) (time.Time, error)
	// TestAlerts makes every node send a test alert to every configured target.
	TestAlerts func(context.Context) (control.Answer, error)
}

// Operations runs operator commands, forwarding them to the leader where necessary.
type Operations struct {
	Options
	verbs   map[string]Verb
	answers answerCache
	// proposing is the lock of proposeUnless. It is a channel so that a canceled operation can stop waiting.
	proposing chan struct{}
}

// New returns an Operations and registers its RPC handlers with calls.
func New(o Options, calls cluster.CallMux) *Operations {
	if o.QuickView == nil {
		o.QuickView = o.View
	}
	r := &Operations{Options: o, verbs: map[string]Verb{}, proposing: make(chan struct{}, 1)}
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

// callOperate is the RPC method that forwards an operation to the leader.
const callOperate = "operate"

// Check validates the form of an operation. It is equivalent to the package-level function Check.
func (r *Operations) Check(op control.Operation) *control.Error { return Check(op) }

// leaderTimeout is how long a command waits for a leader. An election takes a second or two
// (consensus/DESIGN.md, "Timing"), and an operator who runs a command during a failure should not have to know
// that.
const leaderTimeout = 3 * time.Second

// Operate runs an operation and returns its answer. Unless the verb runs locally, the leader runs it, and
// receives the operator's name with it. While there is no leader, Operate retries for up to leaderTimeout,
// which is safe because such an attempt has no effect.
func (r *Operations) Operate(ctx context.Context, op control.Operation) (control.Answer, error) {
	if op.Resource != "" {
		op.Resource = string(resourceNamed(new(r.State()), ids.Group(op.Group), op.Resource))
	}
	if runHere := r.verbs[op.Kind].RunHere; runHere != nil {
		return r.runAndMarkChanged(ctx, runHere, op)
	}
	if err := refuseOmittedGroupsForOlderLeader(r.State(), op); err != nil {
		return control.Answer{}, err
	}
	var deadline time.Time
	for {
		last := !deadline.IsZero() && time.Now().After(deadline)
		a, err := r.sendToLeader(ctx, op)
		if !cluster.IsNoLeader(err) || last {
			return a, err
		}
		if deadline.IsZero() { // The leader may have been lost at the end of a long attempt.
			deadline = time.Now().Add(leaderTimeout)
		}
		if !bounded.Sleep(ctx, 100*time.Millisecond) {
			return a, err
		}
	}
}

// sendToLeader makes one attempt to run an operation on the leader, which may be this node.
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
		return control.Answer{}, ExplainUnknownOperation(cluster.DecodeRemoteError(re), op, string(leader)+", the leader,")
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
	return a, RefuseOutdatedFinalizeAnswer(a, op, string(leader)+", the leader,")
}

// handleForwarded runs an operation that another node has forwarded. It fails unless this node is the leader.
func (r *Operations) handleForwarded(ctx context.Context, c cluster.Call) ([]byte, error) {
	if v, err := r.QuickView(ctx); err != nil || !v.Leading {
		return nil, cluster.EncodeRemoteError(cluster.NoLeaderError())
	}
	var op control.Operation
	if err := json.Unmarshal(c.Body, &op); err != nil {
		return nil, cluster.EncodeRemoteError(control.Usage("cannot decode the forwarded command: %v", err))
	}
	if err := Check(op); err != nil {
		return nil, cluster.EncodeRemoteError(err)
	}
	if op.Kind != NodeDrain { // A node repeats this request for as long as it waits, and the events record each step.
		r.Log.Info("received an operator command from another node", "node", c.From, "kind", op.Kind, "operator", op.Operator)
	}
	a, err := r.runOnLeader(ctx, op)
	if err != nil {
		return nil, cluster.EncodeRemoteError(err)
	}
	return json.Marshal(a)
}

// leaderView returns the view for a command that depends on the plan or the facts. They are empty while the leadership changes, which
// would disable the command's checks, so leaderView then returns the error that makes Operate repeat the command.
func (r *Operations) leaderView(ctx context.Context) (core.View, error) {
	v, err := r.View(ctx)
	if err == nil && (!v.Leading || v.Facts.Self == "") {
		err = cluster.NoLeaderError()
	}
	return v, err
}

// runOnLeader runs an operation on this node, which must be the leader. An operation with an ID is
// deduplicated.
func (r *Operations) runOnLeader(ctx context.Context, op control.Operation) (control.Answer, error) {
	if !r.Founded(ctx) {
		return control.Answer{}, cluster.NoLeaderError()
	}
	if op.ID == "" {
		return r.runVerb(ctx, op)
	}
	return r.runDeduplicated(ctx, op)
}

func (r *Operations) runVerb(ctx context.Context, op control.Operation) (control.Answer, error) {
	v := r.verbs[op.Kind]
	if v.Run == nil && v.Command == nil {
		return control.Answer{}, control.Usage(unknownCommandFormat, op.Kind)
	}
	// A verb reads the state and may answer without a log entry, with "nothing to change" or a refusal.
	// Without this barrier, a new or deposed leader could base that answer on stale state.
	if err := r.CatchUp(ctx); err != nil {
		return control.Answer{}, err
	}
	run := v.Run
	if run == nil {
		run = func(ctx context.Context, r *Operations, op control.Operation) (control.Answer, error) {
			cmd, text := v.Command(op)
			return r.commit(ctx, op, cmd, text)
		}
	}
	a, err := r.runAndMarkChanged(ctx, run, op)
	if err == nil && !a.Changed && v.already != nil {
		// Released versions wrote an entry for a repeated command, and clients use its index to wait for the effect.
		a.Index = r.State().Index
	}
	return a, err
}

// runAndMarkChanged calls the implementation of a verb. If the implementation succeeds, and either wrote a Raft
// log entry or belongs to a verb that always acts, the answer reports a change.
func (r *Operations) runAndMarkChanged(ctx context.Context, run func(context.Context, *Operations, control.Operation) (control.Answer, error), op control.Operation) (control.Answer, error) {
	a, err := run(ctx, r, op)
	a.Changed = err == nil && (a.Changed || a.Index != 0 || r.verbs[op.Kind].alwaysActs)
	return a, err
}

// HandOverLeadership transfers leadership away from this node before an operation that targets it. It always returns an
// error, normally cluster.NoLeaderError, which makes the requesting node retry with the new leader. It does not
// forward the operation, because the response would have to return through a node that is being powered off.
func HandOverLeadership(ctx context.Context, c cluster.Cluster, stepDown func(context.Context) error) error {
	if err := stepDown(ctx); err != nil {
		return control.Unavailable("",
			"this node is the leader and could not transfer leadership: "+err.Error(), "repeat the command from another node")
	}
	// Wait until this node has stepped down, so that an immediate retry does not find it still acting as the
	// leader.
	for deadline := time.Now().Add(leaderTimeout); c.Leader() == c.Self() && time.Now().Before(deadline) && ctx.Err() == nil; {
		time.Sleep(20 * time.Millisecond)
	}
	return cluster.NoLeaderError()
}

func (r *Operations) handOverLeadership(ctx context.Context) error {
	return HandOverLeadership(ctx, r, r.StepDown)
}

// refuseInShadow returns a refusal in shadow mode, where another cluster manager runs the services. It guards
// operations that would act on a machine or notify a person. what names the operation.
func (r *Operations) refuseInShadow(what string) error {
	if !r.Shadow {
		return nil
	}
	return cluster.RefusalError(reason.New(reason.RefusedShadow, "what", what))
}

// resourceNamed returns the ID of the resource that picket displays as name. Any other text is taken to be an ID.
func resourceNamed(s *state.State, group ids.Group, name string) ids.Resource {
	if g := s.Config.Group(group); g != nil {
		names := redact.NamesIn(s)
		for _, r := range g.Resources {
			if names[string(r.ID)] == name && name != "" {
				return r.ID
			}
		}
	}
	return ids.Resource(name)
}

// hideArguments gives the resources in the result of an operation their displayed names. The control server does that too,
// but it does not know the resources of a configuration that has not been applied.
func hideArguments(names redact.Names, a control.Answer, err error) (control.Answer, error) {
	if len(names) == 0 {
		return a, err
	}
	if e, ok := errors.AsType[*control.Error](err); ok {
		e.Text, e.Action = names.Hide(e.Text), names.Hide(e.Action)
	}
	var hidden control.Answer
	if data, jsonErr := json.Marshal(a); jsonErr != nil || json.Unmarshal(redact.HideInJSON(data, names.Hide), &hidden) != nil {
		return a, err // The control server then removes the arguments.
	}
	return hidden, err
}
