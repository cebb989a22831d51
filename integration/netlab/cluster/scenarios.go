package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab"
)

// failoverTimeout limits a failover with the fast timing profile on a busy host.
const failoverTimeout = 15 * time.Second

// runSwitchover moves the group by putting its node on standby, and again by stopping the daemon gracefully. No
// node is fenced, and the client sees only a short gap.
func runSwitchover(ctx context.Context, st *Runner) error {
	oldOwner, c := st.initialOwner(), st.Cluster
	if err := st.runCommand(ctx, oldOwner, "node", "standby", oldOwner); err != nil {
		return err
	}
	s, err := c.AwaitWebGroupRunning(ctx, failoverTimeout, func(o string) bool { return o != oldOwner })
	if err != nil {
		return err
	}
	newOwner := s.Group(WebGroup).Owner
	if st.result.Outage, err = st.measureOutage(ctx, st.faultAt); err != nil {
		return err
	}
	if err := st.showEvents(ctx); err != nil {
		return err
	}
	st.showOutage(st.result.Outage, "standby")
	st.expect(s.Group(WebGroup).Epoch > st.before.Group(WebGroup).Epoch, "%s moved from %s to %s, with a new epoch", WebGroup, oldOwner, newOwner)
	if err := st.runCommand(ctx, oldOwner, "node", "online", oldOwner); err != nil {
		return err
	}
	if _, err := c.AwaitHealthy(ctx, settleTimeout); err != nil {
		return err
	}
	if err := st.showEvents(ctx); err != nil {
		return err
	}
	from := check.Now()
	st.result.FaultTime = time.Now()
	st.Output(OutputCommand, fmt.Sprintf("[%s] systemctl stop picket (SIGTERM to the daemon)", newOwner), 0)
	if err := c.Lab.StopDaemon(ctx, newOwner); err != nil {
		return err
	}
	s, err = c.AwaitWebGroupRunning(ctx, failoverTimeout, func(o string) bool { return o != newOwner })
	if err != nil {
		return err
	}
	d, err := st.measureOutage(ctx, from)
	if err != nil {
		return err
	}
	if err := st.showEvents(ctx); err != nil {
		return err
	}
	st.showOutage(d, "graceful stop")
	st.expect(s.NodeNamed(newOwner).State == "left", "%s stopped gracefully, and %s is running on %s", newOwner, WebGroup, s.Group(WebGroup).Owner)
	st.Output(OutputCommand, fmt.Sprintf("[%s] systemctl start picket", newOwner), 0)
	if err := c.Lab.StartDaemon(ctx, newOwner); err != nil {
		return err
	}
	if _, err := c.AwaitHealthy(ctx, settleTimeout); err != nil {
		return err
	}
	st.result.Outage = max(st.result.Outage, d)
	st.result.Action = "switchover"
	return st.expectFences(ctx, 0, "", "")
}

// runOneLinkDown cuts the active node's heartbeat link. The other link carries the traffic, so the cluster must
// take no action.
func runOneLinkDown(ctx context.Context, st *Runner) error {
	owner, c := st.initialOwner(), st.Cluster
	err := st.injectFault(ctx, fmt.Sprintf("picket-lab cut %s eth1", owner), func(ctx context.Context) error {
		return c.Lab.Cut(ctx, owner, netlab.LinkHeartbeat, netlab.Both)
	})
	if err != nil {
		return err
	}
	_, err = c.Await(ctx, failoverTimeout, func(s Status) string {
		_, ok := s.FindLinkFault()
		return describeIfFalse(ok, "the status reports the failed link")
	})
	if err != nil {
		return err
	}
	// Wait long enough for an unwanted election, fence or failover to happen.
	if err := sleep(ctx, 2*time.Second); err != nil {
		return err
	}
	s, err := c.Status(ctx)
	if err != nil {
		return err
	}
	if st.result.Outage, err = st.measureOutage(ctx, st.faultAt); err != nil {
		return err
	}
	if err := st.showEvents(ctx); err != nil {
		return err
	}
	cond, _ := s.FindLinkFault()
	st.Output(OutputNote, fmt.Sprintf("status: %s [%s]; %s", cond.Text, cond.Code, cond.Action), 0)
	st.showOutage(st.result.Outage, "link failure")
	st.Output(OutputCommand, fmt.Sprintf("picket-lab heal %s eth1", owner), 0)
	if err := c.Lab.Heal(ctx, owner, ""); err != nil {
		return err
	}
	s, err = c.AwaitHealthy(ctx, settleTimeout)
	if err != nil {
		return err
	}
	g, was := s.Group(WebGroup), st.before.Group(WebGroup)
	election, err := c.DescribeElection(ctx, st.result.Start, st.before, s)
	if err != nil {
		return err
	}
	st.expect(election == "", "there was no leader election: the leader is %s in term %d (before: %s in term %d)", s.Leader, s.Term, st.before.Leader, st.before.Term)
	st.expect(g.Owner == was.Owner && g.Epoch == was.Epoch, "%s stayed on %s at epoch %d", WebGroup, g.Owner, g.Epoch)
	vipChanges, err := c.DescribeVIPChanges(ctx, st.faultAt)
	if err != nil {
		return err
	}
	loss, err := c.LongestLoss(ctx, st.faultAt, settleTimeout)
	if err != nil {
		return err
	}
	st.expect(loss < OutageThreshold && vipChanges == "",
		"the client saw no outage, and no node gained or lost the virtual IP%s", vipChanges)
	st.result.Action = "no action needed"
	return st.expectFences(ctx, 0, "", "")
}

// expectFailover checks the outcome that three scenarios share: after the fault, the active node is fenced
// once, the group fails over, and the node rejoins without disturbing the group. If repair is not nil, it is
// called after the failover to undo the fault.
func (st *Runner) expectFailover(ctx context.Context, repair func(context.Context) error) error {
	oldOwner, c := st.initialOwner(), st.Cluster
	s, err := c.AwaitWebGroupRunning(ctx, failoverTimeout, func(o string) bool { return o != oldOwner })
	if err != nil {
		return err
	}
	newOwner, epoch := s.Group(WebGroup).Owner, s.Group(WebGroup).Epoch
	if st.result.Outage, err = st.measureOutage(ctx, st.faultAt); err != nil {
		return err
	}
	if err := st.showEvents(ctx); err != nil {
		return err
	}
	st.showOutage(st.result.Outage, "failover")
	moved := check.Now()
	if repair != nil {
		if err := repair(ctx); err != nil {
			return err
		}
	}
	if s, err = c.AwaitHealthy(ctx, settleTimeout); err != nil {
		return err
	}
	loss, err := c.LongestLoss(ctx, moved, settleTimeout)
	if err != nil {
		return err
	}
	vipChanges, err := c.DescribeVIPChanges(ctx, moved)
	if err != nil {
		return err
	}
	if err := st.showEvents(ctx); err != nil {
		return err
	}
	g := s.Group(WebGroup)
	st.expect(newOwner != oldOwner && epoch > st.before.Group(WebGroup).Epoch, "%s moved from %s to %s, with a new epoch (%d)", WebGroup,
		oldOwner, newOwner, epoch)
	st.expect(s.NodeNamed(oldOwner).BootID != st.before.NodeNamed(oldOwner).BootID,
		"%s rebooted and rejoined with no resources running", oldOwner)
	st.expect(g.Owner == newOwner && g.Epoch == epoch && loss < OutageThreshold && vipChanges == "",
		"its return caused no restart: %s is on %s at epoch %d, the virtual IP did not change%s, and the client lost requests for %d ms", WebGroup,
		g.Owner, g.Epoch, vipChanges, loss.Milliseconds())
	st.result.Action = "fencing, failover"
	return st.expectFences(ctx, 1, oldOwner, "power-off")
}

// runBothLinksDown partitions the active node from the others. The side with quorum fences it and takes over,
// and the isolated node must send no power commands.
func runBothLinksDown(ctx context.Context, st *Runner) error {
	owner, c := st.initialOwner(), st.Cluster
	err := st.injectFault(ctx, fmt.Sprintf("picket-lab cut %s eth0; picket-lab cut %s eth1", owner, owner), func(ctx context.Context) error {
		if err := c.Lab.Cut(ctx, owner, netlab.LinkPublic, netlab.Both); err != nil {
			return err
		}
		return c.Lab.Cut(ctx, owner, netlab.LinkHeartbeat, netlab.Both)
	})
	if err != nil {
		return err
	}
	err = st.expectFailover(ctx, func(ctx context.Context) error {
		st.Output(OutputCommand, fmt.Sprintf("picket-lab heal %s", owner), 0)
		return c.Lab.Heal(ctx, owner, "")
	})
	if err != nil {
		return err
	}
	return st.expectNoPowerCommands(ctx, owner)
}

// expectNoPowerCommands checks that an isolated node has sent no power command since the fault.
func (st *Runner) expectNoPowerCommands(ctx context.Context, node string) error {
	powers, err := st.Cluster.PowerCommands(ctx, st.faultAt)
	if err != nil {
		return err
	}
	n := 0
	for _, p := range powers {
		if p.From == node {
			n++
		}
	}
	st.expect(n == 0, "%s was isolated and had no quorum; it sent %d power commands", node, n)
	return nil
}

// runDaemonKilled kills the daemon on the active node. The kernel keeps responding on the VIP until the node is
// fenced.
func runDaemonKilled(ctx context.Context, st *Runner) error {
	owner := st.initialOwner()
	err := st.injectFault(ctx, fmt.Sprintf("picket-lab kill %s (SIGKILL to the daemon, which is not restarted)", owner), func(ctx context.Context) error { return st.Cluster.Lab.Kill(ctx, owner) })
	if err != nil {
		return err
	}
	return st.expectFailover(ctx, nil)
}

// runPowerLoss powers off the active node. Missing heartbeats prove nothing, so the cluster still sends a
// power-off command to the BMC and reads back the state. The cluster does not power on a node that it did not
// switch off, so the scenario does that.
func runPowerLoss(ctx context.Context, st *Runner) error {
	owner := st.initialOwner()
	err := st.injectFault(ctx, fmt.Sprintf("picket-lab power %s off", owner), func(ctx context.Context) error { return st.Cluster.Lab.SetPower(ctx, owner, false) })
	if err != nil {
		return err
	}
	return st.expectFailover(ctx, func(ctx context.Context) error {
		st.Output(OutputCommand, fmt.Sprintf("picket-lab power %s on", owner), 0)
		return st.Cluster.Lab.SetPower(ctx, owner, true)
	})
}

// runPowerAndBMCLoss unplugs the active node together with its BMC. Fencing cannot be confirmed, so the group
// stays HELD until an operator confirms it manually.
func runPowerAndBMCLoss(ctx context.Context, st *Runner) error {
	owner, survivor, c := st.initialOwner(), st.otherMember(), st.Cluster
	if out, err := c.PicketQuiet(ctx, survivor, "fence", "confirm", owner, "--confirm", owner, "--reason", "a test"); err != nil || out.Code == 0 {
		st.expect(false, "fence confirm is refused for a running node (%v, exit code %d)", err, out.Code)
	} else {
		st.expect(out.Code == 4, "fence confirm is refused while %s is running: %s", owner, firstNonEmpty(out.Stderr, out.Stdout))
	}
	err := st.injectFault(ctx, fmt.Sprintf("picket-lab unplug %s", owner), func(ctx context.Context) error { return c.Lab.UnplugPower(ctx, owner) })
	if err != nil {
		return err
	}
	unproven := func(s Status) string {
		_, ok := s.FindCondition("FENCE_UNPROVEN", owner)
		return describeIfFalse(ok && s.Group(WebGroup).State == "held", "the group is held with FENCE_UNPROVEN")
	}
	if _, err := c.Await(ctx, failoverTimeout, unproven); err != nil {
		return err
	}
	if err := st.expectHeld(ctx, unproven); err != nil {
		return err
	}
	confirmed := check.Now()
	st.result.Held = time.Duration(confirmed - st.faultAt)
	if err := st.runCommand(ctx, survivor, "fence", "confirm", owner, "--confirm", owner, "--reason", "power cable is unplugged"); err != nil {
		return err
	}
	s, err := c.AwaitWebGroupRunning(ctx, failoverTimeout, func(o string) bool { return o != owner })
	if err != nil {
		return err
	}
	resumedAfter, err := st.measureOutage(ctx, confirmed)
	if err != nil {
		return err
	}
	st.result.Outage = st.result.Held + resumedAfter
	g := s.Group(WebGroup)
	st.Output(OutputCommand, fmt.Sprintf("picket-lab plug %s", owner), 0)
	if err := c.Lab.PlugPower(ctx, owner); err != nil {
		return err
	}
	if s, err = c.AwaitHealthy(ctx, settleTimeout); err != nil {
		return err
	}
	if err := st.showEvents(ctx); err != nil {
		return err
	}
	st.Output(OutputClient, fmt.Sprintf("no response for %d ms: failover was blocked for %d ms until the manual confirmation, and service resumed %d ms later", st.result.Outage.Milliseconds(), st.result.Held.Milliseconds(), resumedAfter.Milliseconds()), 0)
	st.expect(s.Group(WebGroup).Owner == g.Owner && s.Group(WebGroup).Epoch == g.Epoch, "%s moved from %s to %s only after the confirmation, and stayed there when %s returned", WebGroup, owner, g.Owner, owner)
	st.result.Action = "HELD until confirmed"
	return st.expectManualConfirmation(ctx, owner)
}

// expectHeld observes a HELD group for HoldTime. The group must not move, no node may respond on the VIP, and
// picket must explain how to unblock the failover.
func (st *Runner) expectHeld(ctx context.Context, unproven func(Status) string) error {
	c, owner := st.Cluster, st.initialOwner()
	end := time.Now().Add(st.HoldTime)
	for time.Now().Before(end) {
		began := time.Now()
		s, err := c.Status(ctx)
		if err != nil {
			return err
		}
		if miss := unproven(s); miss != "" {
			st.expect(false, "the group stays HELD for %s: %s; %s", st.HoldTime, miss, s.Summary())
			return nil
		}
		if err := SleepAfterPoll(ctx, began); err != nil {
			return err
		}
	}
	s, err := c.Status(ctx)
	if err != nil {
		return err
	}
	if err := st.showEvents(ctx); err != nil {
		return err
	}
	cond, _ := s.FindCondition("FENCE_UNPROVEN", owner)
	st.Output(OutputNote, fmt.Sprintf("status: %s [%s]", cond.Text, cond.Code), 0)
	st.Output(OutputNote, "action: "+cond.Action, 0)
	why, err := c.PicketQuiet(ctx, st.otherMember(), "why", WebGroup)
	if err != nil {
		return err
	}
	g, err := c.LongestOutage(ctx, st.faultAt, check.Now())
	if err != nil {
		return err
	}
	st.expect(g.Open, "%s stayed HELD for %s, and no node responded on %s", WebGroup, st.HoldTime, VIP)
	st.expect(containsWrapped(why.Stdout, "FENCE_UNPROVEN") && containsWrapped(cond.Action, "picket fence confirm "+owner), "picket status and picket why show the reason and the command that unblocks the failover: picket fence confirm %s", owner)
	return nil
}

// expectManualConfirmation checks that the fencing history records the manual confirmation, with the operator's
// name and reason.
func (st *Runner) expectManualConfirmation(ctx context.Context, node string) error {
	if err := st.expectFences(ctx, 1, node, "human"); err != nil {
		return err
	}
	list, err := st.fencesSinceStart(ctx)
	if err != nil || len(list) == 0 {
		return err
	}
	f := list[len(list)-1]
	st.expect(f.Operator != "" && containsWrapped(f.Reason, "power cable is unplugged"), "picket fence history records who confirmed and why: %s, %q", f.Operator, f.Reason)
	return nil
}
