package replicas

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/picket-ha/picket/cmd/picket/cluster"
	"github.com/picket-ha/picket/cmd/picket/control"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/raftnode/mesh"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

// authored is a command that only one node may say.
type authored interface {
	state.Command
	Author() ids.Node
}

const (
	// askAgain is the pause before a leader is asked again, and askTimeout how long one is waited for: it may have died.
	askAgain   = 20 * time.Millisecond
	askTimeout = time.Second
)

// say has the leader commit a command, and returns when this node has applied it. It tries until it is refused or ctx
// ends: each of these commands may be in the log twice.
func (r *Replicas) say(ctx context.Context, cmd authored) error {
	body, err := state.Encode(state.Entry{Cmd: cmd})
	if err != nil {
		return err
	}
	for {
		index, err := r.sayOnce(ctx, cmd, body)
		var e *control.Error
		switch {
		case err == nil:
			return r.await(ctx, index)
		case errors.As(err, &e) && e.Class == control.ClassRefused:
			return errors.New(e.Text)
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("the cluster's log did not take it in time: %w", err)
		case <-time.After(askAgain):
		}
	}
}

func (r *Replicas) sayOnce(ctx context.Context, cmd authored, body []byte) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	c := r.o.Cluster
	out, leader, err := cluster.AskLeader(ctx, c, c.CallIdempotent, callSay, body)
	var remote *mesh.RemoteError
	switch {
	case errors.As(err, &remote):
		return 0, cluster.FromRemote(remote)
	case err != nil:
		return 0, err
	case leader == c.Self():
		return c.Propose(ctx, cmd)
	}
	return strconv.ParseUint(string(out), 10, 64)
}

// answerSay commits what another node says in its own name.
func (r *Replicas) answerSay(ctx context.Context, c cluster.Call) ([]byte, error) {
	e, err := state.Decode(c.Body)
	if err != nil {
		return nil, err
	}
	if cmd, ok := e.Cmd.(authored); !ok || cmd.Author() != c.From {
		return nil, cluster.ToRemote(control.Refused("", fmt.Sprintf("%s may not say that", c.From), ""))
	}
	index, err := r.o.Cluster.Propose(ctx, e.Cmd)
	if err != nil {
		return nil, cluster.ToRemote(err)
	}
	return strconv.AppendUint(nil, index, 10), nil
}

// await returns when this node has applied an entry.
func (r *Replicas) await(ctx context.Context, index uint64) error {
	for {
		r.mu.Lock()
		next := r.applied
		r.mu.Unlock()
		if r.o.Cluster.State().Index >= index {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("this node has not read entry %d of the log in time: %w", index, ctx.Err())
		case <-next:
		}
	}
}

// me is this process in the log.
func (k *keeper) me(s *state.State) (ids.Incarnation, error) {
	if !k.announced(s) {
		return ids.Incarnation{}, errors.New("picket on this node has not reached the cluster yet")
	}
	return s.Node(k.o.Cluster.Self()).Up, nil
}

// Exclude takes a node out of the set.
func (k *keeper) Exclude(ctx context.Context, n ids.Node, why string, lacks int64) error {
	return k.set(ctx, state.ReplicaSet{Epoch: k.View().Epoch, Node: n, Why: why, Bytes: lacks})
}

// Include puts a node into the set.
func (k *keeper) Include(ctx context.Context, n ids.Node, seen resources.View) error {
	return k.set(ctx, state.ReplicaSet{Epoch: seen.Epoch, Node: n, Complete: true, Version: seen.Version})
}

func (k *keeper) set(ctx context.Context, cmd state.ReplicaSet) (err error) {
	s := k.o.Cluster.State()
	if cmd.Inc, err = k.me(&s); err != nil {
		return err
	}
	cmd.Resource = k.id
	return k.say(ctx, cmd)
}

// removable reports whether a node is in the set, and not alone.
func removable(r *state.Replica, n ids.Node) bool {
	return r != nil && len(r.Complete) > 1 && slices.Contains(r.Complete, n)
}

// leastLag is what a node has to lack before the log is told.
const leastLag = 64 << 10

// noteLag tells the log how much the nodes outside the set lack, each time that has doubled: after the death of the
// owner nobody could say what a loss costs.
func (k *keeper) noteLag(ctx context.Context, c resources.Copy) {
	ctx, cancel := context.WithTimeout(ctx, sayTimeout)
	defer cancel()
	v := k.View()
	for _, p := range v.Nodes {
		if lag := c.Lag[p.Name]; v.Owner == v.Self && !p.Complete && lag >= max(leastLag, 2*p.Behind.Bytes) {
			_ = k.Exclude(ctx, p.Name, "", lag) // the next look tries again
		}
	}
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
		if a.Boot = node.Up.Boot; a.Boot == "" || !s.Holds(*a) {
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
	return k.say(ctx, cmd)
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
		err = fmt.Errorf("%s says: %s", to, remote.Msg)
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
