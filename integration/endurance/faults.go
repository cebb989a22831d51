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

// faultSteps returns steps that inject faults into machines, links and BMCs. Each fault is repaired before the
// next begins, because two at once could cause a loss of quorum and thereby end a measured daemon.
func faultSteps(bed *harness.Testbed) []step {
	lab := bed.Lab
	// withRecovery returns a step that ends the victim's daemon with stopDaemon and waits for the victim to
	// recover.
	withRecovery := func(stopDaemon func(context.Context) error) func(context.Context, *rand.Rand) error {
		return func(ctx context.Context, _ *rand.Rand) error {
			return errors.Join(stopDaemon(ctx), harness.Sleep(ctx, time.Second), restartAndAwaitVictim(ctx, bed))
		}
	}
	return []step{
		{"daemon killed", 1, withRecovery(func(ctx context.Context) error { return lab.Kill(ctx, victim) })},
		{"daemon restarted", 1, withRecovery(func(ctx context.Context) error { return lab.StopDaemon(ctx, victim) })},
		{"daemon reloaded", 1, withRecovery(func(ctx context.Context) error {
			_, err := bed.PicketChecked(ctx, victim, "reload")
			return err
		})},
		{"power cut", 2, withRecovery(func(ctx context.Context) error {
			return errors.Join(lab.SetPower(ctx, victim, false), harness.Sleep(ctx, 6*time.Second))
		})},
		{"fence", 3, withRecovery(func(ctx context.Context) error {
			_, err := bed.PicketChecked(ctx, measuredNodes[0], "node", "fence", victim, "--confirm", victim, "--reason", "endurance")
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
			_, _ = bed.PicketQuiet(ctx, measuredNodes[0], "fence", "test", node) // Make the daemons encounter the fault.
			err = errors.Join(err, lab.SetBMCFaults(context.WithoutCancel(ctx), node, bmcsim.Faults{}))
			_, _ = bed.PicketQuiet(ctx, measuredNodes[0], "fence", "test", node) // Make them see that it is repaired.
			return err
		}},
	}
}

// restartAndAwaitVictim waits until the victim is a full member again. Meanwhile it powers the victim on and starts its
// daemon as needed.
func restartAndAwaitVictim(ctx context.Context, bed *harness.Testbed) error {
	return cluster.PollUntil(ctx, time.Minute, func() (string, error) {
		n, err := bed.Lab.Node(ctx, victim)
		switch {
		case err != nil:
			return "", err
		case n.Power != "on":
			return "it is off", bed.Lab.SetPower(ctx, victim, true)
		case n.Daemon != "running":
			return "it has no daemon", bed.Lab.StartDaemon(ctx, victim)
		}
		s, err := bed.StatusFromNode(ctx, victim)
		if err != nil || !isFullyRecovered(s) {
			return s.Summary(), err
		}
		return "", nil
	})
}

// isFullyRecovered reports whether s is current, all voters are reachable and the victim is online.
func isFullyRecovered(s cluster.Status) bool {
	return s.IsCurrent() && s.Quorum.Reachable == voters && s.NodeNamed(victim).State == "online"
}

// forceElection pauses the leader and waits for a new term. The pause is longer than the election timeout, but
// much shorter than the time after which a node is declared unreachable.
func forceElection(ctx context.Context, bed *harness.Testbed) error {
	before, err := bed.StatusFromNode(ctx, measuredNodes[0])
	if err != nil || !isFullyRecovered(before) {
		return errors.Join(errors.New("the cluster has not fully recovered"), err)
	}
	err = errors.Join(bed.Lab.PauseDaemon(ctx, before.Leader), harness.Sleep(ctx, 1500*time.Millisecond),
		bed.Lab.ResumeDaemon(context.WithoutCancel(ctx), before.Leader))
	if err != nil {
		return err
	}
	return cluster.PollUntil(ctx, 5*time.Second, func() (string, error) {
		s, err := bed.StatusFromNode(ctx, measuredNodes[0])
		if s.Term <= before.Term || !s.IsCurrent() {
			return fmt.Sprintf("no leader after term %d", before.Term), err
		}
		return "", err
	})
}
