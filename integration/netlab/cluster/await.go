package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/internal/bounded"
)

// minPollInterval is the shortest pause between two polls of the cluster.
const minPollInterval = 150 * time.Millisecond

// SleepAfterPoll sleeps after a poll that started at began. A poll may start processes, so the delay grows with
// the duration of the poll, up to a second. This keeps polling a small part of the load on a slow host.
func SleepAfterPoll(ctx context.Context, began time.Time) error {
	return sleep(ctx, min(max(minPollInterval, 10*time.Since(began)), time.Second))
}

// ErrTimeout indicates that a condition was not met in time.
var ErrTimeout = errors.New("timed out waiting for the condition")

// describeIfFalse converts a condition to the form that Await and PollUntil expect. It returns "" if ok is true, and
// description otherwise.
func describeIfFalse(ok bool, description string) string {
	if ok {
		return ""
	}
	return description
}

// sleep waits for d. If ctx is done first, it returns ctx.Err().
func sleep(ctx context.Context, d time.Duration) error {
	bounded.Sleep(ctx, d)
	return ctx.Err()
}

// PollUntil calls missing until it returns "" and no error. If that takes longer than within, PollUntil returns
// an error that wraps ErrTimeout and includes the last result.
func PollUntil(ctx context.Context, within time.Duration, missing func() (string, error)) error {
	deadline := time.Now().Add(within)
	for {
		began := time.Now()
		what, err := missing()
		if err == nil && what == "" {
			return nil
		}
		if time.Now().After(deadline) {
			if err != nil {
				return fmt.Errorf("within %s: %w: %w", within, ErrTimeout, err)
			}
			return fmt.Errorf("within %s: %w: %s", within, ErrTimeout, what)
		}
		if err := SleepAfterPoll(ctx, began); err != nil {
			return err
		}
	}
}

// Await polls the cluster's status until missing returns "", and returns that status. As with PollUntil, any
// other result of missing describes the unmet condition.
func (c *Cluster) Await(ctx context.Context, within time.Duration, missing func(Status) string) (Status, error) {
	var s Status
	err := PollUntil(ctx, within, func() (string, error) {
		var err error
		if s, err = c.Status(ctx); err != nil {
			return "", err
		}
		return missing(s), nil
	})
	if err != nil {
		err = fmt.Errorf("%w (status: %s)", err, s.Summary())
	}
	return s, err
}

// AwaitHealthy waits until the leader reports a healthy cluster: every node is online and votes, every fence device
// has passed its check, and every group is running.
func (c *Cluster) AwaitHealthy(ctx context.Context, within time.Duration) (Status, error) {
	return c.Await(ctx, within, c.HealthProblems)
}

// HealthProblems describes what keeps s from being completely healthy. It returns "" if there is nothing.
func (c *Cluster) HealthProblems(s Status) string {
	var problems []string
	add := func(ok bool, format string, args ...any) {
		if !ok {
			problems = append(problems, fmt.Sprintf(format, args...))
		}
	}
	add(s.State == "ok", "state %s", s.State)
	add(s.Leader == s.Node, "no answer from the leader")
	voters := len(c.votingNodes())
	if voters == 2 && s.Witness.Address != "" {
		voters++
	}
	add(s.Quorum.OK && s.Quorum.Reachable == voters && s.Quorum.Voters == voters, "quorum %d/%d", s.Quorum.Reachable, s.Quorum.Voters)
	add(len(s.Nodes) == len(c.Nodes) && len(s.Groups) > 0, "nodes or groups not shown")
	for _, n := range s.Nodes {
		add(n.State == "online" && n.Mode == "active", "%s is %s, %s", n.Name, n.State, n.Mode)
		for _, l := range n.Links {
			add(l.State != "dead", "link %s:%s is dead", l.Peer, l.Interface)
		}
		for _, f := range n.Fence {
			add(f.State == "ok", "fence device of %s is %s", n.Name, f.State)
		}
	}
	for _, g := range s.Groups {
		add(g.State == "running", "group %s is %s", g.Name, g.State)
	}
	return strings.Join(problems, ", ")
}

// Summary formats the status on one line, for messages.
func (s Status) Summary() string {
	b := fmt.Sprintf("by %s: state %s, leader %s, term %d, quorum %d/%d", s.Node, s.State, s.Leader, s.Term, s.Quorum.Reachable, s.Quorum.Voters)
	for _, n := range s.Nodes {
		b += fmt.Sprintf(", %s %s", n.Name, n.State)
	}
	for _, g := range s.Groups {
		b += fmt.Sprintf(", group %s %s on %s at epoch %d [%s]", g.Name, g.State, firstNonEmpty(g.Owner, "nobody"), g.Epoch, g.Reason.Code)
	}
	for _, c := range s.Conditions {
		b += fmt.Sprintf("; %s %s", c.Subject, c.Code)
	}
	return b
}

// AwaitWebGroupRunning waits until WebGroup is running on a node for which accept returns true, and returns that
// status.
func (c *Cluster) AwaitWebGroupRunning(ctx context.Context, within time.Duration, accept func(owner string) bool) (Status, error) {
	return c.Await(ctx, within, func(s Status) string {
		g := s.Group(WebGroup)
		return describeIfFalse(g.State == "running" && accept(g.Owner), fmt.Sprintf("group %s is %s on %q", WebGroup, g.State, g.Owner))
	})
}

// LongestOutage returns the longest gap in the replies that the client received from the first VIP between the harness
// times from and to (see check.Now). It first waits until the echo prober's records cover that window.
func (c *Cluster) LongestOutage(ctx context.Context, from, to int64) (check.Gap, error) {
	var g check.Gap
	err := PollUntil(ctx, 5*time.Second, func() (string, error) {
		h, err := c.Lab.History(ctx)
		if err != nil {
			return "", err
		}
		past := false
		for _, r := range h.Records {
			past = past || (r.Stream == check.StreamEcho && r.VIP == c.vips[0].String() && r.T >= to)
		}
		if !past {
			return "the echo prober's records end too early", nil
		}
		g, err = h.LongestOutage(c.vips[0].String(), from, to)
		return "", err
	})
	return g, err
}

// LongestLoss waits until the client receives replies, and returns the longest time since the harness time from in which the first
// VIP answered none of its requests.
func (c *Cluster) LongestLoss(ctx context.Context, from int64, within time.Duration) (time.Duration, error) {
	if err := c.AwaitEchoReplies(ctx, within); err != nil {
		return 0, err
	}
	h, err := c.Lab.History(ctx)
	return h.LongestLoss(c.vips[0].String(), from, check.Now(), cmp.Or(c.opt.EchoEvery, check.DefaultEchoInterval)), err
}

// AwaitEchoReplies waits until the client has received a new echo reply from every VIP.
func (c *Cluster) AwaitEchoReplies(ctx context.Context, within time.Duration) error {
	since := check.Now()
	return PollUntil(ctx, within, func() (string, error) {
		h, err := c.Lab.History(ctx)
		if err != nil {
			return "", err
		}
		answered := map[string]bool{}
		for _, r := range h.Records {
			if r.Stream == check.StreamEcho && r.Kind == check.KindReply && r.T > since {
				answered[r.VIP] = true
			}
		}
		for _, v := range c.vips {
			if !answered[v.String()] {
				return "the client gets no answer from " + v.String(), nil
			}
		}
		return "", nil
	})
}

// DescribeVIPChanges describes every time that a node gained or lost the first VIP since the given harness time (see
// check.Now), according to the agents on the nodes. It returns "" if the VIP did not change.
func (c *Cluster) DescribeVIPChanges(ctx context.Context, since int64) (string, error) {
	h, err := c.Lab.History(ctx)
	if err != nil {
		return "", err
	}
	var all []string
	for _, r := range h.Window(since, 0).Records {
		if r.Stream == check.StreamWriter && r.VIP == c.vips[0].String() && (r.Kind == check.KindAcquire || r.Kind == check.KindRelease) {
			all = append(all, r.Node+": "+r.Kind)
		}
	}
	return strings.Join(all, ", "), nil
}
