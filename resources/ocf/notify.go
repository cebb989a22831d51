package ocf

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/resources"
)

const (
	// usualTimeout is the time of an action for which the agent names none.
	usualTimeout = 20 * time.Second
	// postWait is how long other nodes are waited for after an action. They go on by themselves.
	postWait = 3 * time.Second
)

// act does an action of this node between its notifications. It has the agent's turn only while it asks no other node:
// that one may be about to tell this one something.
func (r *replica) act(ctx context.Context, e event, do func(context.Context) error) error {
	r.announce(ctx, r.timeout(ctx, "notify"), "pre", e.action, e.again)
	err := r.inTurn(ctx, func() error { return r.with("", e, func() error { return do(ctx) }) })
	if err == nil {
		r.announce(ctx, postWait, "post", "", "")
	}
	return err
}

// announce has all copies that run notified, this one too. None of them can hold the action up for long, or prevent it.
func (r *replica) announce(ctx context.Context, most time.Duration, args ...string) {
	far, cancel := part(ctx, 8, most)
	defer cancel()
	ctx, cancel = part(ctx, 4, r.timeout(ctx, "notify"))
	defer cancel()
	b := r.board()
	var wg sync.WaitGroup
	for _, n := range b.active() {
		if n != b.Self {
			wg.Go(func() {
				if _, err := r.cluster.Ask(far, n, args...); err != nil {
					r.log.Debug("a node was not notified in time", "node", n, "error", err)
				}
			})
		}
	}
	if b.role(b.Self) != "" || args[2] != "" { // PAF mends a crashed copy when it is told that it will come back
		if err := r.notified(ctx, b.Self, args); err != nil {
			r.log.Warn("the notify action of the agent failed", "code", reason.AgentWarning, "error", err)
		}
	}
	wg.Wait()
}

// Answer takes the notifications of other nodes, and passes the tools of the agent on.
func (r *replica) Answer(ctx context.Context, from ids.Node, args []string) (string, int, error) {
	if from == "" || len(args) != 3 {
		return r.Agent.Answer(ctx, from, args)
	}
	if v := r.cluster.View(); v.Passive || r.opt.Cluster == nil || v.Node(from).Name == "" {
		return "", 0, nil
	}
	// The agent gets its whole time, however long the other node waits.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.timeout(ctx, "notify"))
	defer cancel()
	return "", 0, r.notified(ctx, from, args)
}

// notified tells the agent what a node is about to do, and first what it has missed.
func (r *replica) notified(ctx context.Context, from ids.Node, args []string) error {
	return r.inTurn(ctx, func() error {
		if from != r.opt.Node && args[1] == "promote" {
			r.lastPrimary = false
		}
		if err := r.catchUp(ctx); args[0] == "post" {
			return err
		}
		return r.notify(ctx, "pre", event{args[1], from, args[2]})
	})
}

// catchUp tells the agent what has happened since it was last told. That is read from the log, so a node that was away,
// or whose primary has died, is told the same as any other, and once. It has the agent's turn.
func (r *replica) catchUp(ctx context.Context) error {
	b := r.board()
	active, known := b.active(), r.known
	if r.known = active; b.role(b.Self) == "" {
		return nil
	}
	primary, promotion := b.primary()
	if primary != "" && primary != b.Self {
		r.lastPrimary = false
	}
	// Pacemaker heeds no failure of a notification. Here one counts: that of which a copy learns whom to follow.
	follows := b.follows(b.Self)
	if old, _, _ := strings.Cut(follows, " "); b.Founded && follows != "" && follows != promotion {
		if err := errors.Join(r.checkHandover(ctx, follows), r.dropStaleFault(ctx)); err != nil {
			r.known = known
			return err
		}
		if !r.keepsPosition() {
			_ = r.notify(ctx, "post", event{action: "demote", node: ids.Node(old)})
		}
		r.released = follows
		if err := r.note(ctx, followsOf, ""); err != nil {
			return err
		}
		r.released = ""
	}
	for _, p := range b.Nodes {
		switch was, is := slices.Contains(known, p.Name), slices.Contains(active, p.Name); {
		case was && !is:
			_ = r.notify(ctx, "post", event{action: "stop", node: p.Name})
		case is && !was && r.seen:
			_ = r.notify(ctx, "post", event{action: "start", node: p.Name})
		}
	}
	r.seen = true
	if promotion == "" {
		return r.dropStaleFault(ctx)
	}
	if follows == promotion {
		return nil
	}
	// A copy that was found running beside a primary that was found running is left as it is.
	if (!r.found || promotion != mark(primary, 0)) && !r.keepsPosition() {
		if err := r.notify(ctx, "post", event{action: "promote", node: primary}); err != nil {
			return err
		}
	}
	if err := r.checkReplication(ctx, promotion); err != nil {
		return err
	}
	return r.note(ctx, followsOf, promotion)
}

// notify runs one notification. It has the agent's turn.
func (r *replica) notify(ctx context.Context, when string, e event) error {
	if m, err := r.Metadata(ctx); err != nil || !m.Has("notify") {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, r.timeout(ctx, "notify"))
	defer cancel()
	return r.with(when, e, func() error { return r.run(ctx, "notify") })
}

// with has the agent told of an event in all calls of a function.
func (r *replica) with(when string, e event, do func() error) error {
	tell := func(notice []string) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.notice = notice
	}
	b := r.board()
	if when == "pre" && e.action == "promote" && e.node == b.Self {
		b = r.electorate(b)
	}
	tell(b.notice(when, e))
	defer tell(nil)
	return do()
}

// electorate returns b with only those replicas active that may be preferred to this one. The agent pgsqlms refuses a
// promotion if any active replica reports a later position, and a restarted PostgreSQL server reports too early a
// position until it has streamed. A refusal in favor of a replica that picket cannot promote would repeat forever.
func (r *replica) electorate(b board) board {
	b.Nodes = slices.Clone(b.Nodes)
	for i, p := range b.Nodes {
		if b.Founded && (!p.Complete || r.lastPrimary) {
			b.Nodes[i].Up = false // This node is active regardless.
		}
	}
	return b
}

// run runs an action that may start the service, or a part of it.
func (r *replica) run(ctx context.Context, action string) error {
	out, err := r.call(ctx, call{action: action, service: true})
	if err == nil && out.Code != codeSuccess {
		return r.failed(action, out)
	}
	return err
}

// inTurn does something while nothing else calls the agent.
func (r *replica) inTurn(ctx context.Context, do func() error) error {
	select {
	case r.turn <- struct{}{}:
		defer func() { <-r.turn }()
		return do()
	case <-ctx.Done():
		return fmt.Errorf("%s is still running an earlier action: %w", r.name(), resources.ErrNotAsked)
	}
}

// timeout is the time that the agent asks for an action.
func (r *replica) timeout(ctx context.Context, action string) time.Duration {
	m, _ := r.Metadata(ctx) // the action says why it cannot be read
	return cmp.Or(m.timeout(action), usualTimeout)
}

// part is a context with the nth part of the time that is left, and no more than most.
func part(ctx context.Context, n, most time.Duration) (context.Context, context.CancelFunc) {
	if end, ok := ctx.Deadline(); ok {
		most = min(most, time.Until(end)/n)
	}
	return context.WithTimeout(ctx, most)
}
