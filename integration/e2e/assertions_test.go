//go:build integration

package e2e

import (
	"context"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// eventLog returns the cluster's events since the scenario started, one per line.
func (s *scenario) eventLog() string {
	events, err := s.Events(context.WithoutCancel(s.ctx))
	if err != nil {
		return err.Error()
	}
	begin := time.Now().Add(-time.Duration(check.Now() - s.startedAt))
	var b strings.Builder
	for _, e := range events {
		if e.Time.After(begin) {
			fmt.Fprintf(&b, "  %+8.3f %-5d %s: %s [%s]\n", e.Time.Sub(begin).Seconds(), e.Index, e.From, e.Text, e.Code)
		}
	}
	return b.String()
}

// fenceHistory returns all fences since the cluster was created.
func (s *scenario) fenceHistory() []cluster.Fence {
	s.Helper()
	list, err := s.Fences(s.ctx)
	s.must(err)
	return list
}

// newFences returns the fences since the scenario started.
func (s *scenario) newFences() []cluster.Fence { s.Helper(); return s.fenceHistory()[s.fencesBefore:] }

func hasCondition(st cluster.Status, code string) bool {
	_, found := st.FindCondition(code, "")
	return found
}

func isWebRunning(st cluster.Status) bool { return st.Group(cluster.WebGroup).State == "running" }

func isWebHeld(st cluster.Status) bool { return st.Group(cluster.WebGroup).State == "held" }

// sleep waits for the duration d or until the scenario is canceled. Use it to let a fault last.
func (s *scenario) sleep(d time.Duration) {
	select {
	case <-s.ctx.Done():
	case <-time.After(d):
	}
}

// poll calls missing until it returns "", for at most settleTimeout. Any other result describes what has not
// happened yet.
func (s *scenario) poll(missing func() string) {
	s.Helper()
	s.must(cluster.PollUntil(s.ctx, settleTimeout, func() (string, error) { return missing(), nil }))
}

// pollUntil calls ok until it returns true, for at most settleTimeout. The failure message includes what.
func (s *scenario) pollUntil(what string, ok func() bool) {
	s.Helper()
	s.must(cluster.PollUntil(s.ctx, settleTimeout, func() (string, error) {
		if ok() {
			return "", nil
		}
		return what, nil
	}))
}

// awaitStatus waits up to actionTimeout for the cluster status to satisfy ok, and returns that status. The
// failure message includes what.
func (s *scenario) awaitStatus(what string, ok func(cluster.Status) bool) cluster.Status {
	s.Helper()
	return s.awaitStatusWithin(actionTimeout, what, ok)
}

// awaitStatusWithin is like awaitStatus with the timeout d.
func (s *scenario) awaitStatusWithin(d time.Duration, what string, ok func(cluster.Status) bool) cluster.Status {
	s.Helper()
	st, err := s.Await(s.ctx, d, func(st cluster.Status) string {
		if ok(st) {
			return ""
		}
		return what
	})
	s.must(err)
	return st
}

// awaitHealthy waits until the cluster is healthy and returns its status.
func (s *scenario) awaitHealthy() cluster.Status {
	s.Helper()
	st, err := s.AwaitHealthy(s.ctx, settleTimeout)
	s.must(err)
	return st
}

// awaitCaughtUp waits until the nodes have applied every entry that the leader has applied by now. A follower's
// status comes from the leader, but its events and actions follow its own copy of the Raft log.
func (s *scenario) awaitCaughtUp(nodes ...string) {
	s.Helper()
	want := s.awaitStatus("the leader answers", func(st cluster.Status) bool { return st.IsCurrent() && st.Leader == st.Node }).Index
	s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) {
		for _, n := range nodes {
			at, err := s.StatusFromNode(s.ctx, n)
			if err != nil || at.Index < want {
				return fmt.Sprintf("%s is at entry %d, not %d", n, at.Index, want), err
			}
		}
		return "", nil
	}))
}

// assertStatusHolds polls the status for the duration d, checks that ok holds each time, and returns the last
// status. A change that is undone between two polls appears only in the event log.
func (s *scenario) assertStatusHolds(what string, d time.Duration, ok func(cluster.Status) bool) cluster.Status {
	s.Helper()
	var last cluster.Status
	end := time.Now().Add(d)
	err := cluster.PollUntil(s.ctx, d+actionTimeout, func() (string, error) {
		st, err := s.Status(s.ctx)
		if err != nil {
			return "", err
		}
		if last = st; !ok(st) {
			s.Fatalf("not for %s: %s; %s", d, what, st.Summary())
		}
		if time.Now().After(end) {
			return "", nil
		}
		return "the time is not over", nil
	})
	s.must(err)
	return last
}

// assertNotMoved checks that in st the group web runs on the same node and at the same epoch as when the
// scenario started.
func (s *scenario) assertNotMoved(st cluster.Status) {
	s.Helper()
	g, was := st.Group(cluster.WebGroup), s.before.Group(cluster.WebGroup)
	if g.Owner != was.Owner || g.Epoch != was.Epoch || g.State != "running" {
		s.Errorf("the group was %s on %s at epoch %d, and is %s on %s at epoch %d", was.State, was.Owner, was.Epoch, g.State, g.Owner, g.Epoch)
	}
}

// assertNoOutage checks that the client receives replies and that no node added or removed the virtual IP since
// the scenario started.
func (s *scenario) assertNoOutage() {
	s.Helper()
	loss, err := s.LongestLoss(s.ctx, s.startedAt, actionTimeout)
	s.must(err)
	if loss >= cluster.OutageThreshold {
		s.Errorf("the client's requests were lost for %s", loss)
	}
	touched, err := s.DescribeVIPChanges(s.ctx, s.startedAt)
	s.must(err)
	if touched != "" {
		s.Errorf("the address was touched: %s", touched)
	}
}

// assertNoFencing checks that, since the scenario started, no node was marked for fencing and no BMC received a
// power command.
func (s *scenario) assertNoFencing() {
	s.Helper()
	if list := s.newFences(); len(list) != 0 {
		s.Errorf("somebody was fenced: %+v", list)
	}
	s.assertNoPowerCommands("")
}

// assertFencedOnce checks that there was exactly one fence since the scenario started, and that it targeted
// node.
func (s *scenario) assertFencedOnce(node string) {
	s.Helper()
	if list := s.newFences(); len(list) != 1 || list[0].Node != node {
		s.Errorf("fences, where one of %s was due: %+v", node, list)
	}
}

// assertNoPowerCommands checks that the BMC of node received no power command since the scenario started. If
// node is empty, it checks all BMCs.
func (s *scenario) assertNoPowerCommands(node string) {
	s.Helper()
	list, err := s.PowerCommands(s.ctx, s.startedAt)
	s.must(err)
	for _, p := range list {
		if node == "" || p.Node == node {
			s.Errorf("power command: %+v", p)
		}
	}
}

// assertNoElection checks that no election took place between the start of the scenario and st. A voluntary
// leadership transfer does not count as an election.
func (s *scenario) assertNoElection(st cluster.Status) {
	s.Helper()
	what, err := s.DescribeElection(s.ctx, s.startedAt, s.before, st)
	s.must(err)
	if what != "" {
		s.Error(what)
	}
}

// assertMaxElections checks that the Raft term in st has advanced by no more than most since the scenario
// started. Voluntary leadership transfers do not count, nor does a term that a candidate has skipped.
func (s *scenario) assertMaxElections(st cluster.Status, most uint64) {
	s.Helper()
	moves, err := s.CountLeaderTransfers(s.ctx, s.startedAt)
	s.must(err)
	skipped, logs := uint64(0), s.Logs(math.MaxInt)
	for term := s.before.Term + 1; term < st.Term; term++ {
		if strings.Contains(logs, fmt.Sprintf(" skipped_term=%d\n", term)) {
			skipped++
		}
	}
	if st.Term > s.before.Term+most+moves+skipped {
		s.Errorf("term %d, before the scenario %d: more than %d elections", st.Term, s.before.Term, most)
	}
}
