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
	// defaultActionTimeout is the time of an action for which the agent names none.
	defaultActionTimeout = 20 * time.Second
	// postNotifyTimeout is how long other nodes are waited for after an action. They go on by themselves.
	postNotifyTimeout = 3 * time.Second
)

// runWithNotifications does an action of this node between its notifications. It has the agent's turn only while it asks no other node:
// that one may be about to tell this one something.
func (r *replica) runWithNotifications(ctx context.Context, e notifyEvent, do func(context.Context) error) error {
	r.notifyAll(ctx, r.actionTimeout(ctx, "notify"), "pre", e.action, e.nextAction)
	err := r.withAgentLock(ctx, func() error { return r.withNotifyEnv("", e, func() error { return do(ctx) }) })
	if err == nil {
		r.notifyAll(ctx, postNotifyTimeout, "post", "", "")
	}
	return err
}

// notifyAll has all copies that run notified, this one too. None of them can hold the action up for long, or prevent it.
func (r *replica) notifyAll(ctx context.Context, peerTimeout time.Duration, args ...string) {
	peerCtx, cancel := withTimeoutFraction(ctx, 8, peerTimeout)
	defer cancel()
	ctx, cancel = withTimeoutFraction(ctx, 4, r.actionTimeout(ctx, "notify"))
	defer cancel()
	b := r.clusterView()
	var wg sync.WaitGroup
	for _, n := range b.activeNodes() {
		if n != b.Self {
			wg.Go(func() {
				if _, err := r.cluster.Ask(peerCtx, n, args...); err != nil {
					r.log.Debug("a node was not notified in time", "node", n, "error", err)
				}
			})
		}
	}
	if b.role(b.Self) != "" || args[2] != "" { // PAF mends a crashed copy when it is told that it will come back
		if err := r.handleNotification(ctx, b.Self, args); err != nil {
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
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.actionTimeout(ctx, "notify"))
	defer cancel()
	return "", 0, r.handleNotification(ctx, from, args)
}

// handleNotification tells the agent what a node is about to do, and first what it has missed.
func (r *replica) handleNotification(ctx context.Context, from ids.Node, args []string) error {
	return r.withAgentLock(ctx, func() error {
		if from != r.opt.Node && args[1] == "promote" {
			r.wasLastPrimary = false
		}
		if err := r.sendMissedNotifications(ctx); args[0] == "post" {
			return err
		}
		return r.notifyAgent(ctx, "pre", notifyEvent{args[1], from, args[2]})
	})
}

// sendMissedNotifications tells the agent what has happened since it was last told. That is read from the log, so a node that was away,
// or whose primary has died, is told the same as any other, and once. It has the agent's turn.
func (r *replica) sendMissedNotifications(ctx context.Context) error {
	b := r.clusterView()
	active, previouslyActive := b.activeNodes(), r.notifiedActive
	if r.notifiedActive = active; b.role(b.Self) == "" {
		return nil
	}
	primary, promotion := b.primary()
	if primary != "" && primary != b.Self {
		r.wasLastPrimary = false
	}
	// Pacemaker heeds no failure of a notification. Here one counts: that of which a copy learns whom to follow.
	follows := b.followedPromotion(b.Self)
	if old, _, _ := strings.Cut(follows, " "); b.Founded && follows != "" && follows != promotion {
		if err := errors.Join(r.checkHandover(ctx, follows), r.dropStaleFault(ctx)); err != nil {
			r.notifiedActive = previouslyActive
			return err
		}
		if !r.mustPreservePosition() {
			_ = r.notifyAgent(ctx, "post", notifyEvent{action: "demote", node: ids.Node(old)})
		}
		r.notifiedDemotion = follows
		if err := r.setOwnAttribute(ctx, followsPrefix, ""); err != nil {
			return err
		}
		r.notifiedDemotion = ""
	}
	for _, p := range b.Nodes {
		switch wasActive, isActive := slices.Contains(previouslyActive, p.Name), slices.Contains(active, p.Name); {
		case wasActive && !isActive:
			_ = r.notifyAgent(ctx, "post", notifyEvent{action: "stop", node: p.Name})
		case isActive && !wasActive && r.hasBaseline:
			_ = r.notifyAgent(ctx, "post", notifyEvent{action: "start", node: p.Name})
		}
	}
	r.hasBaseline = true
	if promotion == "" {
		return r.dropStaleFault(ctx)
	}
	if follows == promotion {
		return nil
	}
	// A copy that was found running beside a primary that was found running is left as it is.
	if (!r.adopted || promotion != promotionID(primary, 0)) && !r.mustPreservePosition() {
		if err := r.notifyAgent(ctx, "post", notifyEvent{action: "promote", node: primary}); err != nil {
			return err
		}
	}
	if err := r.checkReplication(ctx, promotion); err != nil {
		return err
	}
	return r.setOwnAttribute(ctx, followsPrefix, promotion)
}

// notifyAgent runs one notification. It has the agent's turn.
func (r *replica) notifyAgent(ctx context.Context, phase string, e notifyEvent) error {
	if m, err := r.Metadata(ctx); err != nil || !m.Has("notify") {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, r.actionTimeout(ctx, "notify"))
	defer cancel()
	return r.withNotifyEnv(phase, e, func() error { return r.runServiceAction(ctx, "notify") })
}

// withNotifyEnv has the agent told of an event in all calls of a function.
func (r *replica) withNotifyEnv(phase string, e notifyEvent, do func() error) error {
	setEnv := func(env []string) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.notifyEnv = env
	}
	b := r.clusterView()
	if phase == "pre" && e.action == "promote" && e.node == b.Self {
		b = r.restrictToCandidates(b)
	}
	setEnv(b.notifyEnv(phase, e))
	defer setEnv(nil)
	return do()
}

// restrictToCandidates returns b with only those replicas active that may be preferred to this one. The agent pgsqlms refuses a
// promotion if any active replica reports a later position, and a restarted PostgreSQL server reports too early a
// position until it has streamed. A refusal in favor of a replica that picket cannot promote would repeat forever.
func (r *replica) restrictToCandidates(b clusterView) clusterView {
	b.Nodes = slices.Clone(b.Nodes)
	for i, p := range b.Nodes {
		if b.Founded && (!p.Complete || r.wasLastPrimary) {
			b.Nodes[i].Up = false // This node is active regardless.
		}
	}
	return b
}

// runServiceAction runs an action that may start the service, or a part of it.
func (r *replica) runServiceAction(ctx context.Context, action string) error {
	out, err := r.invoke(ctx, invocation{action: action, startsService: true})
	if err == nil && out.Code != codeSuccess {
		return r.actionError(action, out)
	}
	return err
}

// withAgentLock does something while nothing else calls the agent.
func (r *replica) withAgentLock(ctx context.Context, do func() error) error {
	select {
	case r.agentLock <- struct{}{}:
		defer func() { <-r.agentLock }()
		return do()
	case <-ctx.Done():
		return fmt.Errorf("%s is still running an earlier action: %w", r.name(), resources.ErrNotAsked)
	}
}

// actionTimeout is the time that the agent asks for an action.
func (r *replica) actionTimeout(ctx context.Context, action string) time.Duration {
	m, _ := r.Metadata(ctx) // the action says why it cannot be read
	return cmp.Or(m.timeout(action), defaultActionTimeout)
}

// withTimeoutFraction is a context with the nth part of the time that is left, and no more than most.
func withTimeoutFraction(ctx context.Context, divisor, limit time.Duration) (context.Context, context.CancelFunc) {
	if end, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(end)/divisor)
	}
	return context.WithTimeout(ctx, limit)
}
