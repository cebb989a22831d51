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

// A fault is one kind of failure that can be injected into a node.
type fault struct {
	name string
	// deposesLeader means that the fault targets the leader and lasts until another node leads. Other faults
	// target a random node.
	deposesLeader bool
	inject        func(ctx context.Context, n *nemesis, node string) error
}

var faults = []fault{
	{"isolate the leader", true, cutAllLinks(netlab.Both)},
	{"pause the leader", true, func(ctx context.Context, n *nemesis, node string) error { return n.lab.PauseDaemon(ctx, node) }},
	{"kill the leader", true, func(ctx context.Context, n *nemesis, node string) error { return n.lab.Kill(ctx, node) }},
	{"make deaf", false, cutAllLinks(netlab.In)},
	{"make mute", false, cutAllLinks(netlab.Out)},
	{"cut one cable", false, func(ctx context.Context, n *nemesis, node string) error {
		return n.lab.Cut(ctx, node, links[n.rand.IntN(len(links))], netlab.Both)
	}},
	{"cut the power", false, func(ctx context.Context, n *nemesis, node string) error { return n.lab.SetPower(ctx, node, false) }},
	{"reload", false, func(ctx context.Context, n *nemesis, node string) error {
		if f := n.request(ctx, waitTimeout, node, "/v1/operate", map[string]any{"kind": "reload"}, &struct{}{}); f.Class != "" {
			return errors.New(f.Text)
		}
		return nil
	}},
}

var links = []string{netlab.LinkPublic, netlab.LinkHeartbeat}

func cutAllLinks(d netlab.Direction) func(context.Context, *nemesis, string) error {
	return func(ctx context.Context, n *nemesis, node string) error {
		return errors.Join(n.lab.Cut(ctx, node, links[0], d), n.lab.Cut(ctx, node, links[1], d))
	}
}

// A nemesis injects faults. The seed determines their order and duration. Their targets also depend on which
// node leads.
type nemesis struct {
	*socketClient
	lab       *netlab.Lab
	nodes     []string
	rand      *rand.Rand
	remaining []fault // each fault is injected once before any is repeated
	injected  []porcupine.Annotation
}

// injectNext injects the next fault and then repairs it. It waits only until the cluster has a leader, not
// until the target of the previous fault has recovered.
func (n *nemesis) injectNext(ctx context.Context) error {
	if len(n.remaining) == 0 {
		n.remaining = slices.Clone(faults)
		n.rand.Shuffle(len(n.remaining), func(i, j int) { n.remaining[i], n.remaining[j] = n.remaining[j], n.remaining[i] })
	}
	f, node, duration := n.remaining[0], n.nodes[n.rand.IntN(len(n.nodes))], time.Duration(700+n.rand.IntN(1300))*time.Millisecond
	leader, err := n.awaitLeader(ctx, "")
	if err != nil {
		return err
	}
	if f.deposesLeader {
		node = leader
	}
	from := check.Now()
	// The cluster has just powered the node off, or its daemon is not up yet. The fault stays queued.
	if f.inject(ctx, n, node) != nil {
		return sleep(ctx, 100*time.Millisecond)
	}
	if f.deposesLeader {
		if _, err := n.awaitLeader(ctx, node); err != nil {
			return fmt.Errorf("%s, %s: %w", f.name, node, err)
		}
	}
	err = sleep(ctx, duration)
	n.remaining = n.remaining[1:]
	n.injected = append(n.injected, porcupine.Annotation{Tag: "faults", Start: from, End: check.Now(), Description: f.name + ": " + node})
	return errors.Join(err, n.lab.Heal(ctx, "", ""), n.restartDaemons(ctx, ""), sleep(ctx, 700*time.Millisecond))
}

// awaitLeader waits until a node other than except is the leader, and returns its name.
func (n *nemesis) awaitLeader(ctx context.Context, except string) (leader string, err error) {
	err = cluster.PollUntil(ctx, waitTimeout, func() (string, error) {
		for _, node := range n.nodes {
			if node == except {
				continue
			}
			if s, current := n.readStatus(ctx, readTimeout, node); current && s.Leader != except {
				leader = s.Leader
				return "", nil
			}
		}
		return "a leader", n.restartDaemons(ctx, except)
	})
	return leader, err
}

// restartDaemons powers on, resumes or starts whatever is needed for a daemon to run on every node other than
// except. Injected faults are not the only cause: the cluster also powers nodes off, and a daemon that is
// marked for fencing exits.
func (n *nemesis) restartDaemons(ctx context.Context, except string) error {
	s, err := n.lab.Status(ctx)
	for _, x := range s.Nodes {
		// An action that fails here has collided with a fence. The caller that waits for the node retries it.
		switch {
		case x.Name == except:
		case x.Power == "off":
			_ = n.lab.SetPower(ctx, x.Name, true)
		case x.Daemon == "paused":
			_ = n.lab.ResumeDaemon(ctx, x.Name)
		case x.Daemon == "stopped":
			_ = n.lab.StartDaemon(ctx, x.Name)
		}
	}
	return err
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err()
}
