package replicas

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// awaitIndex waits until this node has applied the Raft log entry with the given index.
func (r *Replicas) awaitIndex(ctx context.Context, index uint64) error {
	if err := r.awaitState(ctx, func(s *state.State) bool { return s.Index >= index }); err != nil {
		return fmt.Errorf("this node did not apply Raft log entry %d in time: %w", index, err)
	}
	return nil
}

// awaitState waits until the applied state satisfies met, or ctx is done.
func (r *Replicas) awaitState(ctx context.Context, met func(*state.State) bool) error {
	for {
		r.mu.Lock()
		next := r.applied
		r.mu.Unlock()
		if s := r.opts.Cluster.State(); met(&s) {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-next:
		}
	}
}

// selfIncarnation returns this process's incarnation, or an error if the process has not been announced in s.
func (rec *reconciler) selfIncarnation(s *state.State) (ids.Incarnation, error) {
	if !rec.isAnnounced(s) {
		return ids.Incarnation{}, errors.New("the daemon on this node has not connected to the cluster yet")
	}
	return s.Node(rec.opts.Cluster.Self()).Up, nil
}

// Exclude removes node n from the in-sync set. After an error, the removal may still be committed.
func (rec *reconciler) Exclude(ctx context.Context, n ids.Node, why string, lacks int64) error {
	return rec.excludeWith(ctx, rec.opts.Commit, n, why, lacks)
}

// ExcludeAwaited implements resources.AwaitedExcluder.
func (rec *reconciler) ExcludeAwaited(ctx context.Context, n ids.Node, why string, lacks int64) error {
	if rec.opts.TryCommit == nil {
		return rec.Exclude(ctx, n, why, lacks)
	}
	return rec.excludeWith(ctx, rec.opts.TryCommit, n, why, lacks)
}

func (rec *reconciler) excludeWith(ctx context.Context, commit func(context.Context, state.Command) error, n ids.Node, why string, lacks int64) error {
	s := rec.opts.Cluster.State()
	if _, err := rec.selfIncarnation(&s); err != nil {
		return err
	}
	if s.Node(n) == nil {
		return nil // Its removal from the cluster has had the same effect, and the log would refuse the entry.
	}
	return commit(ctx, rec.plan(&s, rec.id).ExcludeEntry(n, why, lacks))
}

// Include adds node n to the in-sync set, unless the set has changed since seen. After an error, the command
// may still be committed, so it is remembered for cancelIncludes.
func (rec *reconciler) Include(ctx context.Context, n ids.Node, seen resources.View) error {
	s := rec.opts.Cluster.State()
	if _, err := rec.selfIncarnation(&s); err != nil {
		return err
	}
	plan := rec.plan(&s, rec.id)
	cmd := plan.IncludeEntry(n, seen)
	err := rec.opts.Commit(ctx, cmd)
	if err != nil {
		rec.mu.Lock()
		rec.unresolvedIncludes = plan.OpenIncludes(append(rec.unresolvedIncludes, cmd))
		rec.mu.Unlock()
	}
	return err
}

// cancelIncludes excludes every node for which an Include may still be committed. Such an Include is valid only
// for the primary that requested it, because only that primary was making its writes wait for the node.
func (rec *reconciler) cancelIncludes(ctx context.Context) (err error) {
	s := rec.opts.Cluster.State()
	plan := rec.plan(&s, rec.id)
	rec.mu.Lock()
	open := plan.OpenIncludes(rec.unresolvedIncludes)
	rec.mu.Unlock()
	for _, cmd := range open {
		err = errors.Join(err, rec.Exclude(ctx, cmd.Node, "the primary stopped while it was being added", 0))
	}
	return err
}

// recordStop submits the position at which the primary has stopped.
func (rec *reconciler) recordStop(ctx context.Context, at state.Position) {
	s := rec.opts.Cluster.State()
	if cmd, needed := rec.plan(&s, rec.id).StopEntry(at); needed && rec.isAnnounced(&s) {
		_ = rec.opts.Commit(ctx, cmd) // The core keeps trying, and releases the group only afterward.
	}
}

// recordConfirmed submits the position that a running primary has confirmed. It waits only briefly, because commits may be waiting
// for the next step.
func (rec *reconciler) recordConfirmed(ctx context.Context, p core.ReplicaPlan, status resources.ReplicaStatus) {
	s := rec.opts.Cluster.State()
	if cmd, needed := p.ConfirmedEntry(status, &s); needed && rec.opts.TryCommit != nil {
		ctx, cancel := context.WithTimeout(ctx, retryDelay)
		defer cancel()
		_ = rec.opts.TryCommit(ctx, cmd) // A later position replaces this one.
	}
}

// SetAttribute sets an attribute, or deletes it if value is nil. It writes nothing if the attribute already has
// that value, because agents set the same values at every health check.
func (rec *reconciler) SetAttribute(ctx context.Context, n ids.Node, name string, forever bool, value *string) error {
	s := rec.opts.Cluster.State()
	me, err := rec.selfIncarnation(&s)
	if err != nil {
		return err
	}
	cmd := state.AttributeSet{By: me, Attribute: state.Attribute{Node: n, Name: name}, Delete: value == nil}
	a := &cmd.Attribute
	if node := s.Node(n); node != nil && !forever {
		if a.Boot = node.Up.Boot; a.Boot == "" || !s.IsAttributeValid(*a) {
			return nil // The attribute would belong to a boot that has already ended.
		}
	}
	if value != nil {
		a.Value = *value
	}
	i := slices.IndexFunc(s.Attributes, func(o state.Attribute) bool { return o.Node == n && o.Name == name && o.Boot == a.Boot })
	if cmd.Delete && i < 0 || !cmd.Delete && i >= 0 && s.Attributes[i] == *a {
		return nil
	}
	return rec.opts.Commit(ctx, cmd)
}

// queryMessage is a query to a replica on another node, or the response to one. Index is the sender's applied
// index, and the receiver first waits until it has applied that entry too. The receiver therefore sees
// everything that the sender's replica wrote to the Raft log beforehand.
type queryMessage struct {
	// Resource is sent in the body because the RPC method name must not contain a colon.
	Resource ids.Resource `json:"resource,omitempty"`
	Index    uint64       `json:"index"`
	Args     []string     `json:"args,omitempty"`
	Out      []byte       `json:"out,omitempty"`
	// Operator is set if the query comes from an operator's command instead of the sender's replica.
	Operator bool `json:"operator,omitempty"`
}

// decodeQueryAndAwaitIndex decodes a queryMessage and waits until this node has applied the sender's index.
func (r *Replicas) decodeQueryAndAwaitIndex(ctx context.Context, body []byte) (m queryMessage, err error) {
	if err := json.Unmarshal(body, &m); err != nil {
		return m, err
	}
	return m, r.awaitIndex(ctx, m.Index)
}

// Ask sends a query to the replica on another node, and returns its response.
func (rec *reconciler) Ask(ctx context.Context, to ids.Node, args ...string) (string, error) {
	return rec.sendQuery(ctx, to, queryMessage{Resource: rec.id, Args: args})
}

// AskAsOperator sends an operator's query to the replica on any node, and returns its response. This node needs no replica.
func (r *Replicas) AskAsOperator(ctx context.Context, to ids.Node, id ids.Resource, args []string) (string, error) {
	switch s := r.opts.Cluster.State(); {
	case s.Node(to) == nil:
		return "", fmt.Errorf("%s is not a member of the cluster", to)
	case to == r.opts.Cluster.Self():
		out, _, err := r.AnswerLocalQuery(ctx, id, args)
		return out, err
	case slices.Contains(r.opts.Silent(), to):
		return "", fmt.Errorf("%s is unreachable", to)
	}
	return r.sendQuery(ctx, to, queryMessage{Resource: id, Args: args, Operator: true})
}

func (r *Replicas) sendQuery(ctx context.Context, to ids.Node, query queryMessage) (string, error) {
	query.Index = r.opts.Cluster.State().Index
	body, err := json.Marshal(query)
	if err != nil {
		return "", err
	}
	out, err := r.opts.Cluster.CallIdempotent(ctx, to, rpcQuery, body)
	if remote := (*mesh.RemoteError)(nil); errors.As(err, &remote) {
		err = fmt.Errorf("%s reports: %s", to, remote.Msg)
	}
	if err != nil {
		return "", err
	}
	m, err := r.decodeQueryAndAwaitIndex(ctx, out)
	return string(m.Out), err
}

// Command returns the command line with which a program can send a query to this replica.
func (rec *reconciler) Command() []string {
	return append(slices.Clone(rec.opts.Command), "replica", "call", string(rec.id), "--")
}
