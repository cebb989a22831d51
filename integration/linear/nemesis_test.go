//go:build integration

package linear

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// fault is one thing that is done to a node.
type fault struct {
	name string
	// deposes says that it strikes the leader, and lasts until another node leads. Any other strikes any node.
	deposes bool
	do      func(ctx context.Context, n *nemesis, node string) error
}

var faults = []fault{
	{"isolate the leader", true, split(netlab.Both)},
	{"pause the leader", true, func(ctx context.Context, n *nemesis, node string) error { return n.lab.Pause(ctx, node) }},
	{"kill the leader", true, func(ctx context.Context, n *nemesis, node string) error { return n.lab.Kill(ctx, node) }},
	{"make deaf", false, split(netlab.In)},
	{"make mute", false, split(netlab.Out)},
	{"cut one cable", false, func(ctx context.Context, n *nemesis, node string) error {
		return n.lab.Cut(ctx, node, cables[n.rand.IntN(len(cables))], netlab.Both)
	}},
	{"cut the power", false, func(ctx context.Context, n *nemesis, node string) error { return n.lab.Power(ctx, node, false) }},
	{"reload", false, func(ctx context.Context, n *nemesis, node string) error {
		if f := n.ask(ctx, bound, node, "/v1/operate", map[string]any{"kind": "reload"}, &struct{}{}); f.Class != "" {
			return errors.New(f.Text)
		}
		return nil
	}},
}

var cables = []string{netlab.LinkPublic, netlab.LinkHeartbeat}

func split(d netlab.Direction) func(context.Context, *nemesis, string) error {
	return func(ctx context.Context, n *nemesis, node string) error {
		return errors.Join(n.lab.Cut(ctx, node, cables[0], d), n.lab.Cut(ctx, node, cables[1], d))
	}
}

// nemesis makes faults. The seed gives their order and their lengths; whom they strike depends on who leads as well.
type nemesis struct {
	*sockets
	lab   *netlab.Lab
	nodes []string
	rand  *rand.Rand
	deck  []fault // each is played before any is played again
	made  []porcupine.Annotation
}

// strike makes the next fault, and mends it. The next one does not wait until its node is back, only until somebody leads.
func (n *nemesis) strike(ctx context.Context) error {
	if len(n.deck) == 0 {
		n.deck = slices.Clone(faults)
		n.rand.Shuffle(len(n.deck), func(i, j int) { n.deck[i], n.deck[j] = n.deck[j], n.deck[i] })
	}
	f, node, lasts := n.deck[0], n.nodes[n.rand.IntN(len(n.nodes))], time.Duration(700+n.rand.IntN(1300))*time.Millisecond
	leader, err := n.leader(ctx, "")
	if err != nil {
		return err
	}
	if f.deposes {
		node = leader
	}
	from := check.Now()
	if f.do(ctx, n, node) != nil { // the cluster has just switched it off, or its daemon is not up yet: it stays in the deck
		return pause(ctx, 100*time.Millisecond)
	}
	if f.deposes {
		if _, err := n.leader(ctx, node); err != nil {
			return fmt.Errorf("%s, %s: %w", f.name, node, err)
		}
	}
	err = pause(ctx, lasts)
	n.deck = n.deck[1:]
	n.made = append(n.made, porcupine.Annotation{Tag: "faults", Start: from, End: check.Now(), Description: f.name + ": " + node})
	return errors.Join(err, n.lab.Heal(ctx, "", ""), n.revive(ctx, ""), pause(ctx, 700*time.Millisecond))
}

// leader waits until a node leads that is not the struck one.
func (n *nemesis) leader(ctx context.Context, struck string) (leader string, err error) {
	err = cluster.PollUntil(ctx, bound, func() (string, error) {
		for _, node := range n.nodes {
			if node == struck {
				continue
			}
			if s, current := n.status(ctx, readPatience, node); current && s.Leader != struck {
				leader = s.Leader
				return "", nil
			}
		}
		return "a leader", n.revive(ctx, struck)
	})
	return leader, err
}

// revive lets the daemons of all nodes but one run. The cluster switches nodes off, too, and condemned daemons end themselves.
func (n *nemesis) revive(ctx context.Context, except string) error {
	s, err := n.lab.Status(ctx)
	for _, x := range s.Nodes {
		// What fails here has met a fence, and is tried again by whoever waits for the node.
		switch {
		case x.Name == except:
		case x.Power == "off":
			_ = n.lab.Power(ctx, x.Name, true)
		case x.Daemon == "paused":
			_ = n.lab.Resume(ctx, x.Name)
		case x.Daemon == "stopped":
			_ = n.lab.StartDaemon(ctx, x.Name)
		}
	}
	return err
}

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err()
}
