//go:build integration && slow

package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/internal/comparison"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// compareTimeout limits each wait for a compared cluster.
const compareTimeout = 90 * time.Second

// bootLock keeps the labs from booting a node while one of them measures a switchover. Unlike a failover, which is
// mostly a wait, a switchover is limited by the processors.
var bootLock sync.RWMutex

// clusterManager operates one product on three lab nodes.
type clusterManager interface {
	// programs lists the programs that must be installed.
	programs() []string
	// start forms a cluster that serves the virtual IP. If it returns a cluster, the caller closes its lab.
	start(ctx context.Context, o netlab.Options) (*cluster.Cluster, error)
	// awaitReady waits until the cluster is idle and any node could take over. It returns the node that
	// coordinates the cluster, or "" if the product has none.
	awaitReady(ctx context.Context, l *comparedLab) (leader string, err error)
	// move begins a switchover.
	move(ctx context.Context, l *comparedLab, from, to string) error
	// restore undoes what an event did to the former owner, whose power is on again.
	restore(ctx context.Context, l *comparedLab, node string, e comparison.Event) error
	// isDaemon reports whether a process name belongs to the product.
	isDaemon(name string) bool
}

// comparedLab runs one case. It learns where the virtual IP is only from the network, in the same way for every
// product.
type comparedLab struct {
	*cluster.Cluster
	manager clusterManager
	result  *comparison.Result
	echo    *echoReader
	arp     fileTail

	leader      string
	answering   []string // the nodes that replied to the latest ARP request
	lastOverlap int64    // harness time of the latest request to which several nodes replied
}

// inLab calls f with a ready cluster of the case.
func (c *comparedCase) inLab(b *testing.B, dir string, f func(*comparedLab) error) (err error) {
	ctx := b.Context()
	l := &comparedLab{manager: c.manager, result: &c.Result, arp: fileTail{path: filepath.Join(dir, "records", "arp.jsonl")}}
	bootLock.RLock()
	l.Cluster, err = c.manager.start(ctx, netlab.Options{
		Dir: dir, Nodes: []string{"node1", "node2", "node3"}, EchoEvery: check.DefaultARPInterval, BootDelay: time.Millisecond,
	})
	bootLock.RUnlock()
	if l.Cluster != nil {
		defer func() {
			bootLock.RLock()
			defer bootLock.RUnlock()
			err = errors.Join(err, l.Lab.Close())
		}()
	}
	if err != nil {
		return err
	}
	if l.echo, err = startEchoProber(b, l.Lab, cluster.VIP); err != nil {
		return err
	}
	if err := l.awaitReady(ctx); err != nil {
		return err
	}
	if err := harness.PrioritizeOverDaemons("bench-echo"); err != nil {
		return err
	}
	return f(l)
}

// measure fills in the case's result.
func (c *comparedCase) measure(ctx context.Context, l *comparedLab) error {
	c.Outages = map[comparison.Event][]float64{}
	events := []comparison.Event{comparison.Switchover, comparison.PowerCut}
	if c.leaderCuts {
		events = append(events, comparison.LeaderPowerCut)
	}
	began := time.Now()
	for round, slot := range rand.Perm(opt.runs) {
		// An outage depends on when the last heartbeat or renewal was sent. The pauses cover one second evenly,
		// which is the longest such interval.
		pause := (time.Duration(slot)*time.Second + rand.N(time.Second)) / time.Duration(opt.runs)
		for _, e := range events {
			if err := l.measureEvent(ctx, e, pause); err != nil {
				return fmt.Errorf("%s in round %d: %w", e, round+1, err)
			}
		}
		if done := round + 1; done%5 == 0 || done == opt.runs {
			printLine("%s: %d of %d rounds in %s", c, done, opt.runs, time.Since(began).Round(time.Second))
		}
	}
	if err := l.freezeOwner(ctx); err != nil {
		return fmt.Errorf("freeze: %w", err)
	}
	if c.Product == comparison.Picket && l.lastOverlap != 0 {
		return errors.New("two nodes answered the same ARP request")
	}
	return nil
}

// readARP consumes the new records of the lab's ARP prober.
func (l *comparedLab) readARP() error {
	return l.arp.readNewLines(func(line []byte) error {
		var r check.Record
		err := json.Unmarshal(line, &r)
		l.answering = nil
		for i, n := range l.Nodes {
			if slices.Contains(r.MACs, netlab.MAC(i, netlab.LinkPublic)) {
				l.answering = append(l.answering, n)
			}
		}
		if len(r.MACs) > 1 {
			l.lastOverlap = r.From
		}
		return err
	})
}

// awaitAnswer waits until accept approves of the nodes that answer ARP requests.
func (l *comparedLab) awaitAnswer(ctx context.Context, accept func(nodes []string) bool) error {
	return cluster.PollUntil(ctx, compareTimeout, func() (string, error) {
		if err := l.readARP(); err != nil || accept(l.answering) {
			return "", err
		}
		return fmt.Sprintf("the nodes that answer are %v", l.answering), nil
	})
}

func (l *comparedLab) awaitOwner(ctx context.Context, owner string) error {
	return l.awaitAnswer(ctx, func(nodes []string) bool { return slices.Equal(nodes, []string{owner}) })
}

// awaitTakeover waits until a node other than former answers, and the client has had a reply since.
func (l *comparedLab) awaitTakeover(ctx context.Context, former string) error {
	err := l.awaitAnswer(ctx, func(nodes []string) bool { return len(nodes) > 1 || len(nodes) == 1 && nodes[0] != former })
	if err != nil {
		return err
	}
	since := check.Now()
	return pollUntil(ctx, compareTimeout, func() (bool, error) { return l.echo.hasReplySince(since) })
}

// awaitReady waits until the cluster is ready and exactly one node serves the client.
func (l *comparedLab) awaitReady(ctx context.Context) (err error) {
	if l.leader, err = l.manager.awaitReady(ctx, l); err != nil {
		return err
	}
	if err := l.awaitTakeover(ctx, ""); err != nil {
		return err
	}
	return l.awaitAnswer(ctx, func(nodes []string) bool { return len(nodes) == 1 })
}

// spareNode returns a node that is neither the owner nor the leader.
func (l *comparedLab) spareNode() string {
	return l.Nodes[slices.IndexFunc(l.Nodes, func(n string) bool { return n != l.answering[0] && n != l.leader })]
}

// placeAddress moves the virtual IP, if necessary, so that its owner is or is not the leader.
func (l *comparedLab) placeAddress(ctx context.Context, onLeader bool) error {
	for range 5 {
		if (l.answering[0] == l.leader) == onLeader {
			return nil
		}
		to := l.spareNode()
		if onLeader {
			to = l.leader
		}
		from := l.answering[0]
		if err := l.manager.move(ctx, l, from, to); err != nil {
			return err
		}
		if err := l.awaitOwner(ctx, to); err != nil {
			return err
		}
		if err := l.repair(ctx, from, comparison.Switchover); err != nil {
			return err
		}
	}
	return errors.New("the virtual IP or the leadership keeps moving")
}

// measureEvent causes an event in a ready cluster, records the outage, and makes the cluster ready again.
func (l *comparedLab) measureEvent(ctx context.Context, e comparison.Event, pause time.Duration) error {
	if e != comparison.Switchover {
		if err := errors.Join(l.placeAddress(ctx, e == comparison.LeaderPowerCut), harness.Sleep(ctx, pause)); err != nil {
			return err
		}
	}
	owner := l.answering[0]
	from, err := l.causeEvent(ctx, e, owner)
	if err != nil {
		return err
	}
	gap, err := l.echo.awaitGap(ctx, from, check.Now())
	if err := errors.Join(err, l.readARP()); err != nil {
		return err
	}
	l.result.Outages[e] = append(l.result.Outages[e], harness.Milliseconds(gap.Length()))
	if l.lastOverlap > from {
		l.result.Overlaps++
	}
	return l.repair(ctx, owner, e)
}

// causeEvent causes an event, waits for the takeover, and returns the harness time at which the event began.
func (l *comparedLab) causeEvent(ctx context.Context, e comparison.Event, owner string) (from int64, err error) {
	if e == comparison.Switchover {
		bootLock.Lock()
		defer bootLock.Unlock()
		from, err = check.Now(), l.manager.move(ctx, l, owner, l.spareNode())
	} else {
		from, err = check.Now(), cutPower(ctx, l.Lab, owner)
	}
	if err != nil {
		return from, err
	}
	return from, l.awaitTakeover(ctx, owner)
}

// repair returns the former owner to service after an event.
func (l *comparedLab) repair(ctx context.Context, node string, e comparison.Event) error {
	bootLock.RLock()
	err := errors.Join(l.Lab.SetPower(ctx, node, true), l.manager.restore(ctx, l, node, e))
	bootLock.RUnlock()
	if err != nil {
		return err
	}
	return l.awaitReady(ctx)
}

// silenceScript stops all traffic of a node in one transaction. It then takes the links down, because the kernel removes
// the rules before the interfaces when it destroys the node's namespace.
const silenceScript = `for family in inet arp; do
	for hook in input output; do
		echo "table $family power_cut { chain $hook { type filter hook $hook priority 0; policy drop; }; }"
	done
done | nft -f -
exec ip link set group default down`

// cutPower silences a node and then powers it off. A power-off alone would flatter the result: the lab kills the
// processes first, so for some tens of milliseconds the node's kernel would still reply to the client and reset its
// peers' connections.
func cutPower(ctx context.Context, lab *netlab.Lab, node string) error {
	out, err := lab.Run(ctx, node, "sh", "-ec", silenceScript)
	if err == nil && out.Code != 0 && out.Code < 128 { // Otherwise a fence may have ended the script.
		return fmt.Errorf("silence %s: %s", node, out.Stderr)
	}
	return lab.SetPower(ctx, node, false)
}

// freezeOwner suspends all of the product's processes on the owner, and records whether that node still answers
// when another has taken over.
func (l *comparedLab) freezeOwner(ctx context.Context) error {
	if err := l.placeAddress(ctx, false); err != nil {
		return err
	}
	owner, from := l.answering[0], check.Now()
	list, err := l.Lab.Processes(ctx, owner)
	if err != nil {
		return err
	}
	argv := []string{"kill", "-STOP"}
	for _, p := range list {
		if l.manager.isDaemon(p.Command) {
			argv = append(argv, fmt.Sprint(p.PID))
		}
	}
	if _, err := runChecked(ctx, l.Lab, owner, argv...); err != nil {
		return err
	}
	if err := errors.Join(l.awaitTakeover(ctx, owner), harness.Sleep(ctx, time.Second), l.readARP()); err != nil {
		return err
	}
	l.result.FreezeTested, l.result.FreezeOverlap = true, l.lastOverlap > from
	return nil
}

// runChecked runs a program on a node and returns its output. A nonzero exit code is an error.
func runChecked(ctx context.Context, lab *netlab.Lab, node string, argv ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	out, err := lab.Run(ctx, node, argv...)
	if err == nil && out.Code != 0 {
		err = fmt.Errorf("%s on %s: exit code %d: %s", argv[0], node, out.Code, out.Stderr)
	}
	return strings.TrimSpace(out.Stdout), err
}
