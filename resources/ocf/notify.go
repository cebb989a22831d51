package ocf

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

const (
	// defaultActionTimeout applies to an action for which the agent's metadata advises no timeout.
	defaultActionTimeout = 20 * time.Second
	// postNotifyTimeout bounds the wait for other nodes to handle a post notification. They finish it even if
	// the sender stops waiting.
	postNotifyTimeout = 3 * time.Second
)

// runWithNotifications runs the local action do, preceded by its pre notification and, if it succeeds, followed
// by its post notification. It does not hold agentLock while it waits for other nodes, because one of them may
// be notifying this node at the same time.
func (r *replica) runWithNotifications(ctx context.Context, e notifyEvent, do func(context.Context) error) error {
	r.notifyAll(ctx, r.actionTimeout(ctx, "notify"), "pre", e.action, e.nextAction)
	err := r.withAgentLock(ctx, func() error { return r.withNotifyEnv("", e, func() error { return do(ctx) }) })
	if err == nil {
		r.notifyAll(ctx, postNotifyTimeout, "post", "", "")
	}
	return err
}

// notifyAll sends a notification to all running replicas, including the local one. The args are the phase, the
// action and the next action. A replica can neither prevent the action nor delay it for long: failures are only
// logged, and each wait is limited to a fraction of the remaining time.
func (r *replica) notifyAll(ctx context.Context, peerTimeout time.Duration, args ...string) {
	peerCtx, cancel := withTimeoutFraction(ctx, 8, peerTimeout)
	defer cancel()
	ctx, cancel = withTimeoutFraction(ctx, 4, r.actionTimeout(ctx, "notify"))
	defer cancel()
	b := r.clusterView()
	var wg sync.WaitGroup
	for _, n := range b.reachableReplicaNodes() {
		if n != b.Self {
			wg.Go(func() {
				if _, err := r.cluster.Ask(peerCtx, n, args...); err != nil {
					r.log.Debug("a node was not notified in time", "node", n, "error", err)
				}
			})
		}
	}
	// PAF repairs a crashed replica when a notification says that the replica will be started or promoted
	// again.
	if b.role(b.Self) != "" || args[2] != "" {
		if err := r.handleNotification(ctx, b.Self, args); err != nil {
			r.log.Warn("the notify action of the agent failed", "code", reason.AgentWarning, "error", err)
		}
	}
	wg.Wait()
}

// Answer implements [resources.Answerer]. It handles the requests of other nodes, and passes those of
// the local shims on to [Agent.Answer].
func (r *replica) Answer(ctx context.Context, from ids.Node, args []string) (string, int, error) {
	if from != "" && r.server != nil && slices.Equal(args, []string{positionRequest}) {
		own, err := r.readOwnPosition(ctx)
		return encode(own), 0, err
	}
	if from == "" || len(args) != 3 {
		return r.Agent.Answer(ctx, from, args)
	}
	if v := r.cluster.View(); v.Passive || r.opt.Cluster == nil || v.Node(from).Name == "" {
		return "", 0, nil
	}
	// The agent gets its full timeout, even if the sender stops waiting earlier.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.actionTimeout(ctx, "notify"))
	defer cancel()
	return "", 0, r.handleNotification(ctx, from, args)
}

// handleNotification first delivers the post notifications that the local agent has missed. If args describes a
// pre notification, it then tells the agent about the action that node from is about to run.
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

// sendMissedNotifications sends the local agent a post notification for each change since it was last notified.
// The changes are derived from the Raft log, so a node that was away, or whose primary has crashed, gets the
// same notifications as any other node, and gets each only once. The caller must hold agentLock.
func (r *replica) sendMissedNotifications(ctx context.Context) error {
	b := r.clusterView()
	active, previouslyActive := b.reachableReplicaNodes(), r.notifiedActive
	if r.notifiedActive = active; b.role(b.Self) == "" {
		return nil
	}
	primary, promotion := b.primary()
	if primary != "" && primary != b.Self {
		r.wasLastPrimary = false
	}
	// Pacemaker ignores the failure of any notification. Here a failed post-promote notification counts,
	// because it tells the replica which primary to follow.
	follows := b.followedPromotion(b.Self)
	if b.Founded && follows != "" && follows != promotion {
		err := errors.Join(r.recordFaultIfWritesMissing(ctx, follows), r.dropStaleFault(ctx))
		isWithheld := r.mustWithholdNotification("demote")
		if err == nil && !isWithheld {
			err = r.saveSource(ctx, true)
		}
		if err != nil {
			r.notifiedActive = previouslyActive
			return err
		}
		if !isWithheld {
			_ = r.notifyAgent(ctx, "post", notifyEvent{action: "demote", node: promotedNode(follows)})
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
	// If both this replica and the primary were found already running, the replica is left as it is.
	if (!r.adopted || promotion != promotionID(primary, 0)) && !r.mustWithholdNotification("promote") {
		if err := r.notifyAgent(ctx, "post", notifyEvent{action: "promote", node: primary}); err != nil {
			return err
		}
	}
	if err := r.recordReplicationState(ctx, promotion); err != nil {
		return err
	}
	return r.setOwnAttribute(ctx, followsPrefix, promotion)
}

// notifyAgent runs the agent's notify action for one event, if the agent supports that action. The caller must
// hold agentLock.
func (r *replica) notifyAgent(ctx context.Context, phase string, e notifyEvent) error {
	if m, err := r.Metadata(ctx); err != nil || !m.Has("notify") {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, r.actionTimeout(ctx, "notify"))
	defer cancel()
	return r.withNotifyEnv(phase, e, func() error { return r.runServiceAction(ctx, "notify") })
}

// withNotifyEnv calls do. Every invocation of the agent during that call gets the environment variables that
// describe e.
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
	if phase == "" && e.action == "start" && r.mustStartDetached() {
		b.Owner = ""
	}
	setEnv(b.notifyEnv(phase, e))
	defer setEnv(nil)
	return do()
}

// restrictToCandidates returns a copy of b in which only the replicas that may be promoted instead of the local
// one are active. The agent pgsqlms refuses a promotion if any active replica reports a later position, and a
// restarted PostgreSQL server reports too early a position until it has streamed. A refusal in favor of a
// replica that picket cannot promote would repeat forever.
func (r *replica) restrictToCandidates(b clusterView) clusterView {
	b.Nodes = slices.Clone(b.Nodes)
	for i, p := range b.Nodes {
		if b.Founded && (!p.Complete || r.wasLastPrimary) {
			b.Nodes[i].Up = false // The local node stays active regardless of Up.
		}
	}
	return b
}

// runServiceAction runs an action that may start processes of the service. It returns an error unless the
// action succeeds.
func (r *replica) runServiceAction(ctx context.Context, action string) error {
	out, err := r.invoke(ctx, invocation{action: action, startsService: true})
	if err == nil && out.Code != codeSuccess {
		return r.actionError(action, out)
	}
	return err
}

// withAgentLock calls do while holding agentLock. If ctx ends before the lock is free, it returns an error that
// wraps [resources.ErrNotAsked].
func (r *replica) withAgentLock(ctx context.Context, do func() error) error {
	select {
	case r.agentLock <- struct{}{}:
		defer func() { <-r.agentLock }()
		return do()
	case <-ctx.Done():
		return fmt.Errorf("%s is still running an earlier action: %w", r.name(), resources.ErrNotAsked)
	}
}

// actionTimeout returns the timeout that the agent advises for an action, or defaultActionTimeout if it advises
// none.
func (r *replica) actionTimeout(ctx context.Context, action string) time.Duration {
	m, _ := r.Metadata(ctx) // The action itself reports unreadable metadata.
	return cmp.Or(m.timeout(action), defaultActionTimeout)
}

// withTimeoutFraction returns a context whose timeout is the remaining time of ctx divided by divisor, but at
// most limit.
func withTimeoutFraction(ctx context.Context, divisor, limit time.Duration) (context.Context, context.CancelFunc) {
	if end, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(end)/divisor)
	}
	return context.WithTimeout(ctx, limit)
}

// Least implements [resources.TimeoutAdvisor]. It returns the start and stop timeouts that the agent's metadata
// advises; with less time, the service may not come up or stop gracefully. A timeout is 0 if the metadata gives none.
func (a *Agent) Least(ctx context.Context) (start, stop time.Duration, err error) {
	m, err := a.Metadata(ctx)
	if err != nil {
		return 0, 0, err
	}
	if a.opt.Copies == state.Promoted { // A promotion may have to start the service first, and a demotion may have to stop it.
		return m.timeout("start") + m.timeout("promote"), m.timeout("demote") + m.timeout("stop"), nil
	}
	return m.timeout("start"), m.timeout("stop"), nil
}

// timeout returns the longest timeout that the metadata advises for an action, or 0 if it gives none.
func (m Metadata) timeout(action string) (longest time.Duration) {
	for _, x := range m.Actions {
		if x.Name == action {
			longest = max(longest, x.Timeout)
		}
	}
	return longest
}

// Checks implements [resources.MonitorAdvisor]. It returns the shortest interval among the monitor actions with
// the lowest depth, and the longest timeout of any monitor action. A value is 0 if the metadata gives none or
// cannot be read.
func (a *Agent) Checks(ctx context.Context) (interval, timeout time.Duration) {
	m, err := a.Metadata(ctx)
	if err != nil {
		return 0, 0
	}
	depth := 0
	for _, x := range m.Actions {
		if x.Name != "monitor" {
			continue
		}
		timeout = max(timeout, x.Timeout)
		if x.Interval > 0 && (interval == 0 || x.Depth < depth || x.Depth == depth && x.Interval < interval) {
			interval, depth = x.Interval, x.Depth
		}
	}
	return interval, timeout
}
