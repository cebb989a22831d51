package replicas

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// ReportByCall delivers an entry to a leader that may run a version before log format 9. The core sees the outcome in
// the log, so the answer is not needed.
func (r *Replicas) ReportByCall(ctx context.Context, leader ids.Node, entry []byte) {
	if _, err := r.o.Cluster.CallIdempotent(ctx, leader, callSay, entry); err != nil {
		r.o.Log.Debug("the leader did not accept the report of a replica", "leader", leader, "err", err)
	}
}

// answerSay commits an entry that another node has sent by ReportByCall. Older versions wait for the returned index.
func (r *Replicas) answerSay(ctx context.Context, c cluster.Call) ([]byte, error) {
	e, err := state.Decode(c.Body)
	if err != nil {
		return nil, err
	}
	if author := state.Author(e.Cmd); author == "" || author != c.From {
		return nil, cluster.ToRemote(control.Refused("", fmt.Sprintf("%s is not allowed to send this report", c.From), ""))
	}
	index, err := r.o.Cluster.Propose(ctx, e.Cmd)
	if err != nil {
		return nil, cluster.ToRemote(err)
	}
	return strconv.AppendUint(nil, index, 10), nil
}

// await returns when this node has applied an entry.
func (r *Replicas) await(ctx context.Context, index uint64) error {
	if err := r.awaitState(ctx, func(s *state.State) bool { return s.Index >= index }); err != nil {
		return fmt.Errorf("this node did not apply Raft log entry %d in time: %w", index, err)
	}
	return nil
}

// awaitState returns when the applied state meets a condition.
func (r *Replicas) awaitState(ctx context.Context, met func(*state.State) bool) error {
	for {
		r.mu.Lock()
		next := r.applied
		r.mu.Unlock()
		if s := r.o.Cluster.State(); met(&s) {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-next:
		}
	}
}

// me is this process in the log.
func (k *keeper) me(s *state.State) (ids.Incarnation, error) {
	if !k.announced(s) {
		return ids.Incarnation{}, errors.New("the daemon on this node has not connected to the cluster yet")
	}
	return s.Node(k.o.Cluster.Self()).Up, nil
}

// Exclude takes a node out of the set.
func (k *keeper) Exclude(ctx context.Context, n ids.Node, why string, lacks int64) error {
	s := k.o.Cluster.State()
	if _, err := k.me(&s); err != nil {
		return err
	}
	return k.o.Commit(ctx, k.plan(&s, k.id).Exclude(n, why, lacks))
}

// Include puts a node into the set.
func (k *keeper) Include(ctx context.Context, n ids.Node, seen resources.View) error {
	s := k.o.Cluster.State()
	if _, err := k.me(&s); err != nil {
		return err
	}
	plan := k.plan(&s, k.id)
	cmd := plan.Include(n, seen)
	err := k.o.Commit(ctx, cmd)
	if err != nil {
		k.mu.Lock()
		k.unsettled = plan.OpenIncludes(append(k.unsettled, cmd))
		k.mu.Unlock()
	}
	return err
}

// cancelIncludes excludes every node whose Include may still be committed. Such an Include holds only for the primary that
// asked for it, which was waiting for that node.
func (k *keeper) cancelIncludes(ctx context.Context) (err error) {
	s := k.o.Cluster.State()
	plan := k.plan(&s, k.id)
	k.mu.Lock()
	open := plan.OpenIncludes(k.unsettled)
	k.mu.Unlock()
	for _, cmd := range open {
		err = errors.Join(err, k.Exclude(ctx, cmd.Node, "the primary stopped while it was being added", 0))
	}
	return err
}

// SetAttribute sets or deletes an attribute, unless it is so already: agents set the same at every check.
func (k *keeper) SetAttribute(ctx context.Context, n ids.Node, name string, forever bool, value *string) error {
	s := k.o.Cluster.State()
	me, err := k.me(&s)
	if err != nil {
		return err
	}
	cmd := state.AttributeSet{By: me, Attribute: state.Attribute{Node: n, Name: name}, Delete: value == nil}
	a := &cmd.Attribute
	if node := s.Node(n); node != nil && !forever {
		if a.Boot = node.Up.Boot; a.Boot == "" || !s.IsAttributeValid(*a) {
			return nil // it would have ended with a boot that is over
		}
	}
	if value != nil {
		a.Value = *value
	}
	i := slices.IndexFunc(s.Attributes, func(o state.Attribute) bool { return o.Node == n && o.Name == name && o.Boot == a.Boot })
	if cmd.Delete && i < 0 || !cmd.Delete && i >= 0 && s.Attributes[i] == *a {
		return nil
	}
	return k.o.Commit(ctx, cmd)
}

// message is a question to a copy, or its answer, with how far its sender has read the log. Its receiver reads as far
// first: what a copy has written before it spoke, the other one finds.
type message struct {
	// Resource is not in the method of the call, which may have no colon.
	Resource ids.Resource `json:"resource,omitempty"`
	Index    uint64       `json:"index"`
	Args     []string     `json:"args,omitempty"`
	Out      []byte       `json:"out,omitempty"`
}

func (r *Replicas) receive(ctx context.Context, body []byte) (m message, err error) {
	if err := json.Unmarshal(body, &m); err != nil {
		return m, err
	}
	return m, r.await(ctx, m.Index)
}

// Ask has the copy on another node answer.
func (k *keeper) Ask(ctx context.Context, to ids.Node, args ...string) (string, error) {
	body, err := json.Marshal(message{Index: k.o.Cluster.State().Index, Resource: k.id, Args: args})
	if err != nil {
		return "", err
	}
	out, err := k.o.Cluster.CallIdempotent(ctx, to, callAsk, body)
	if remote := (*mesh.RemoteError)(nil); errors.As(err, &remote) {
		err = fmt.Errorf("%s reports: %s", to, remote.Msg)
	}
	if err != nil {
		return "", err
	}
	m, err := k.receive(ctx, out)
	return string(m.Out), err
}

// Command is how a program has this copy answer.
func (k *keeper) Command() []string {
	return append(slices.Clone(k.o.Command), "replica", "call", string(k.id), "--")
}
