package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/picket-ha/picket/integration/bmcsim"
	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// faultSteps hit machines, cables and BMCs. One is over before the next begins: two together could take the majority, and
// with it a daemon that has to last.
func faultSteps(bed *harness.Testbed) []step {
	lab := bed.Lab
	// ends has the victim's daemon end, and waits for the next one.
	withRecovery := func(stopDaemon func(context.Context) error) func(context.Context, *rand.Rand) error {
		return func(ctx context.Context, _ *rand.Rand) error {
			return errors.Join(stopDaemon(ctx), harness.Sleep(ctx, time.Second), recoverVictim(ctx, bed))
		}
	}
	return []step{
		{"daemon killed", 1, withRecovery(func(ctx context.Context) error { return lab.Kill(ctx, victim) })},
		{"daemon restarted", 1, withRecovery(func(ctx context.Context) error { return lab.StopDaemon(ctx, victim) })},
		{"daemon reloaded", 1, withRecovery(func(ctx context.Context) error {
			_, err := bed.MustPicket(ctx, victim, "reload")
			return err
		})},
		{"power cut", 2, withRecovery(func(ctx context.Context) error {
			return errors.Join(lab.Power(ctx, victim, false), harness.Sleep(ctx, 6*time.Second))
		})},
		{"fence", 3, withRecovery(func(ctx context.Context) error {
			_, err := bed.MustPicket(ctx, measuredNodes[0], "fence", victim, "--confirm", victim, "--reason", "endurance")
			return err
		})},
		{"leader changes", 2, func(ctx context.Context, _ *rand.Rand) error { return forceElection(ctx, bed) }},
		{"cable flaps", 2, func(ctx context.Context, r *rand.Rand) error {
			node, link := pick(r, nodes), pick(r, []string{netlab.LinkPublic, netlab.LinkHeartbeat})
			err := lab.Impair(ctx, node, netlab.Cut{Link: link, Carrier: r.IntN(2) == 0})
			return errors.Join(err, harness.Sleep(ctx, 5*time.Second), lab.Heal(context.WithoutCancel(ctx), "", ""))
		}},
		{"BMC fails", 1, func(ctx context.Context, r *rand.Rand) error {
			node := pick(r, nodes)
			err := lab.SetBMCFaults(ctx, node, pick(r, []bmcsim.Faults{{Dead: true}, {RejectLogin: true}, {Slow: 300 * time.Millisecond}}))
			_, _ = bed.PicketQuiet(ctx, measuredNodes[0], "fence", "test", node) // the daemons meet the fault
			err = errors.Join(err, lab.SetBMCFaults(context.WithoutCancel(ctx), node, bmcsim.Faults{}))
			_, _ = bed.PicketQuiet(ctx, measuredNodes[0], "fence", "test", node) // and see it mended
			return err
		}},
	}
}

// recoverVictim waits until the victim is a full member, and switches on and starts what is off meanwhile.
func recoverVictim(ctx context.Context, bed *harness.Testbed) error {
	return cluster.PollUntil(ctx, time.Minute, func() (string, error) {
		n, err := bed.Lab.Node(ctx, victim)
		switch {
		case err != nil:
			return "", err
		case n.Power != "on":
			return "it is off", bed.Lab.Power(ctx, victim, true)
		case n.Daemon != "running":
			return "it has no daemon", bed.Lab.StartDaemon(ctx, victim)
		}
		s, err := bed.StatusOf(ctx, victim)
		if err != nil || !isFullyRecovered(s) {
			return s.Summary(), err
		}
		return "", nil
	})
}

func isFullyRecovered(s cluster.Status) bool {
	return s.IsCurrent() && s.Quorum.Reachable == voters && s.NodeNamed(victim).State == "online"
}

// forceElection stops the leader for longer than its followers wait for a leader, and much shorter than they wait for a node.
func forceElection(ctx context.Context, bed *harness.Testbed) error {
	before, err := bed.StatusOf(ctx, measuredNodes[0])
	if err != nil || !isFullyRecovered(before) {
		return errors.Join(errors.New("the cluster has not fully recovered"), err)
	}
	err = errors.Join(bed.Lab.Pause(ctx, before.Leader), harness.Sleep(ctx, 1500*time.Millisecond),
		bed.Lab.Resume(context.WithoutCancel(ctx), before.Leader))
	if err != nil {
		return err
	}
	return cluster.PollUntil(ctx, 5*time.Second, func() (string, error) {
		s, err := bed.StatusOf(ctx, measuredNodes[0])
		if s.Term <= before.Term || !s.IsCurrent() {
			return fmt.Sprintf("no leader after term %d", before.Term), err
		}
		return "", err
	})
}
