package main

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// This file reads the status of the PostgreSQL group, and runs the recommended commands that discard data.

const (
	// syncSampleInterval is the interval between two samples of the in-sync set. The nodes are queried in turn.
	syncSampleInterval = time.Second
	// syncSampleTimeout keeps a daemon that hangs from delaying the next sample for long.
	syncSampleTimeout = 3 * time.Second
)

// databaseStatus is the part of "picket status --json" that concerns replicas.
type databaseStatus struct {
	cluster.Status
	Troubles []cluster.Condition
	Groups   []struct {
		Name   string
		Copies []replicaStatus
	} `json:"groups"`
}

// replicaStatus is the reported status of the replica on one node.
type replicaStatus struct {
	Node, Cost, Text string
	Complete         bool
}

// replica returns the status of a node's replica, or the zero value.
func (s *databaseStatus) replica(node string) replicaStatus {
	for _, g := range s.Groups {
		for _, r := range g.Copies {
			if g.Name == pgGroupName && r.Node == node {
				return r
			}
		}
	}
	return replicaStatus{}
}

// queryDatabaseStatus queries a node and records the in-sync set. It returns an error unless the response is
// current and comes from the leader.
func (lc *labCluster) queryDatabaseStatus(ctx context.Context, node string) (*databaseStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, syncSampleTimeout)
	defer cancel()
	sample := syncSample{from: check.Now()}
	out, err := lc.PicketQuiet(ctx, node, "status", "--json")
	if err != nil {
		return nil, err
	}
	s := &databaseStatus{}
	if err := json.Unmarshal([]byte(out.Stdout), s); err != nil {
		return nil, fmt.Errorf("status on %s: %w", node, err)
	}
	if s.Source != "leader" || !s.IsCurrent() {
		return nil, fmt.Errorf("status on %s is not current", node)
	}
	sample.inSync = slices.DeleteFunc(slices.Clone(lc.members), func(n string) bool { return !s.replica(n).Complete })
	lc.db.mu.Lock()
	defer lc.db.mu.Unlock()
	sample.to = check.Now()
	lc.db.samples = append(lc.db.samples, sample)
	return s, nil
}

// databaseProblem describes why the PostgreSQL group is not healthy. It returns "" if it is healthy or does not exist.
func (lc *labCluster) databaseProblem(ctx context.Context) string {
	if lc.db == nil {
		return ""
	}
	s, err := lc.queryDatabaseStatus(ctx, lc.Nodes[0])
	if err != nil {
		return err.Error()
	}
	for _, n := range lc.members {
		if r := s.replica(n); !r.Complete {
			return fmt.Sprintf("the replica of %s on %s is not in sync: %s", pgGroupName, n, r.Text)
		}
	}
	return ""
}

// A lossOffer is an accept-loss command that status prints.
type lossOffer struct {
	command string
	// cost is the text that says which writes would be lost.
	cost string
	// awaited lists the in-sync nodes that the group waits for. It is empty if no node is in sync.
	awaited []string
}

var (
	reAcceptLoss = regexp.MustCompile(`picket group accept-loss ` + pgGroupName + ` --node (node\d) --loss \d+`)
	reLossCost   = regexp.MustCompile(`^bring (.*) back with its data; only if .* you accept losing (.*), run: picket group`)
	reLossTime   = regexp.MustCompile(`written since (\d+-\d\d-\d\d \d\d:\d\d:\d\d) UTC`)
	reMoveAside  = regexp.MustCompile(`to move it aside, run: (picket postgresql reinit \S+ --node node\d)`)
)

// findLossOffer returns the accept-loss command that the status recommends, if any.
func (s *databaseStatus) findLossOffer() (offer lossOffer, ok bool) {
	for _, c := range slices.Concat(s.Troubles, s.Conditions) {
		m := reAcceptLoss.FindStringSubmatch(c.Action)
		if m == nil {
			continue
		}
		if cost := reLossCost.FindStringSubmatch(c.Action); cost != nil {
			return lossOffer{m[0], cost[2], strings.Split(cost[1], ", ")}, true
		}
		if c.Code == "DATA_UNKNOWN" { // Its advice names no cost, but the list of replicas does.
			return lossOffer{command: m[0], cost: s.replica(m[1]).Cost}, true
		}
	}
	return lossOffer{}, false
}

// parseLossTime returns the time that a cost names, if it names one.
func parseLossTime(cost string) (t time.Time, ok bool) {
	m := reLossTime.FindStringSubmatch(cost)
	if m == nil {
		return time.Time{}, false
	}
	t, err := time.Parse(time.DateTime, m[1])
	return t, err == nil
}

// acceptLoss runs an offered command on a node. Unless picket refuses it, the loss is recorded, because a command that
// times out may still take effect.
func (lc *labCluster) acceptLoss(ctx context.Context, node string, offer lossOffer) error {
	err := lc.runShell(ctx, node, offer.command)
	if !isRefusal(err) {
		lc.db.mu.Lock()
		defer lc.db.mu.Unlock()
		lc.db.accepted = append(lc.db.accepted, acceptedLoss{check.Now(), offer})
	}
	return err
}

// isJustified reports whether the faults of a week leave the administrator no choice but to accept the loss.
// Otherwise accepting it would hide that the group waits without a reason.
func (o lossOffer) isJustified(faults []fault) bool {
	if slices.ContainsFunc(faults, func(flt fault) bool { return !flt.done && flt.kind != kindStandbyEmptied }) {
		return false
	}
	if len(o.awaited) == 0 { // A node that joins again is removed from the in-sync set, even if it was the last member.
		return slices.ContainsFunc(faults, func(flt fault) bool { return flt.kind == "disk-replaced" })
	}
	return !slices.ContainsFunc(o.awaited, func(n string) bool { return !isDataDirEmptied(faults, n) })
}

// isDataDirEmptied reports whether the data directory of a node was emptied and has not been restored.
func isDataDirEmptied(faults []fault, node string) bool {
	return slices.ContainsFunc(faults, func(flt fault) bool { return flt.kind == kindStandbyEmptied && flt.node == node && !flt.done })
}

// runDataDiscardingRemedies runs the commands that discard data, as status recommends them on a node, if a fault has made
// that necessary.
func (wr *weekRunner) runDataDiscardingRemedies(ctx context.Context, node string) {
	s, err := wr.queryDatabaseStatus(ctx, node)
	if err != nil {
		return
	}
	var faults []fault
	wr.mu.Lock()
	for _, flt := range wr.faults {
		faults = append(faults, *flt)
	}
	wr.mu.Unlock()
	if offer, ok := s.findLossOffer(); ok && offer.isJustified(faults) {
		at, err := wr.elapsed(), wr.acceptLoss(ctx, node, offer)
		wr.remedies = append(wr.remedies, timedNote{at, fmt.Sprintf("on %s: %s: %v", node, offer.command, err)})
	}
	// If emptying a data directory was interrupted, picket does not overwrite the remaining files.
	for _, n := range wr.members {
		if m := reMoveAside.FindStringSubmatch(s.replica(n).Text); m != nil && isDataDirEmptied(faults, n) {
			line := "rm -rf /var/lib/postgresql/*/main.before-*; " + m[1]
			description, _ := wr.performStep(ctx, remedyStep{n, line}) // The description includes the error.
			wr.remedies = append(wr.remedies, timedNote{wr.elapsed(), description})
		}
	}
}
