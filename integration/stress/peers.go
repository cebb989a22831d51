package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/harness"
	"github.com/picket-ha/picket/integration/internal/keepalived"
	"github.com/picket-ha/picket/integration/internal/pacemaker"
	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// A peer is another cluster manager, which serves one virtual IP with its default timing under the same load as picket.
type peer struct {
	name  string
	start func(context.Context, netlab.Options) (*cluster.Cluster, error)
	// realtime is the command line of the processes that get realtime scheduling.
	realtime string
}

var peers = []peer{
	{"keepalived", keepalived.Default.Start, "keepalived -n"},
	{"Pacemaker", func(ctx context.Context, o netlab.Options) (*cluster.Cluster, error) {
		return pacemaker.StartWithAddress(ctx, o, pacemaker.DefaultTotem, true)
	}, "corosync -c"},
}

// peerSettleTime is how long a peer gets to choose the active node.
const peerSettleTime = 10 * time.Second

// A peerResult holds the measurements of one peer. They are only reported.
type peerResult struct {
	Name                            string
	PowerCommands, Moves, MaxOwners int
	Echo                            echoResult
}

// A peerLab is a running peer.
type peerLab struct {
	*harness.Testbed
	name      string
	failovers int // before the load began
}

// startPeers starts a lab for each peer. The caller closes the labs, even after an error.
func startPeers(ctx context.Context, out string) (labs []*peerLab, err error) {
	for _, p := range peers {
		dir, err := filepath.Abs(filepath.Join(out, "lab-"+p.name))
		if err := errors.Join(err, os.RemoveAll(dir)); err != nil {
			return labs, err
		}
		c, err := p.start(ctx, netlab.Options{Dir: dir, Nodes: []string{"node1", "node2", "node3"}, EchoEvery: echoInterval})
		labs = append(labs, &peerLab{Testbed: &harness.Testbed{Cluster: c, Dir: dir}, name: p.name})
		if err != nil {
			return labs, fmt.Errorf("start %s: %w; -peers=false runs the test without it", p.name, err)
		}
	}
	err = harness.Sleep(ctx, peerSettleTime)
	for i, l := range labs {
		report, checkErr := l.CheckHistory(ctx, check.Options{})
		l.failovers, err = report.Failovers, errors.Join(err, checkErr, harness.MakePeerRealtime(peers[i].realtime))
	}
	return labs, err
}

// result returns what the peer did between the harness times from and to.
func (l *peerLab) result(ctx context.Context, from, to int64) (peerResult, error) {
	history, err := l.Lab.History(ctx)
	if err != nil {
		return peerResult{}, err
	}
	commands, err := l.PowerCommands(ctx, from)
	report := check.Run(history, check.Options{MaxGap: maxObserverGap})
	r := peerResult{Name: l.name, PowerCommands: len(commands), Moves: report.Failovers - l.failovers, MaxOwners: report.MaxOwners}
	r.Echo.add(history, netip.MustParseAddr(cluster.VIP), from, to)
	return r, err
}
