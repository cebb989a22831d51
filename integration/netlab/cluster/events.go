package cluster

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/check"
)

// Events merges the events of all running daemons with those from earlier calls. Each Raft log entry appears
// once, with the earliest time at which any daemon applied it. Other events, such as link changes and
// scheduling delays, appear once for each daemon that reported them.
//
// Events from earlier calls are kept because a daemon's information is lost when it dies. After a restart it
// reports old log entries again, but not old link events. In addition, the executor of a fence applies an entry
// before a follower learns that the entry is committed, so no other node has the earliest time.
func (c *Cluster) Events(ctx context.Context) ([]Event, error) {
	up, err := c.NodesWithRunningDaemon(ctx)
	if err != nil {
		return nil, err
	}
	if c.seenEvents == nil {
		c.seenEvents = make(map[string]Event)
	}
	for _, n := range up {
		list, err := c.eventsOf(ctx, n)
		if err != nil {
			return nil, err
		}
		for _, e := range list {
			key := fmt.Sprintf("%d %s", e.Index, e.Text)
			if e.Index == 0 {
				key = fmt.Sprintf("%s %d %s", n, e.Time.UnixNano(), e.Text)
			}
			if old, ok := c.seenEvents[key]; !ok || e.Time.Before(old.Time) {
				c.seenEvents[key] = e
			}
		}
	}
	return sortEvents(slices.Collect(maps.Values(c.seenEvents))), nil
}

// CountLeaderTransfers returns the number of terms since the given harness time that began with a voluntary
// leadership transfer (LEADER_MOVES).
func (c *Cluster) CountLeaderTransfers(ctx context.Context, since int64) (uint64, error) {
	begin := time.Now().Add(-time.Duration(check.Now() - since))
	events, err := c.Events(ctx)
	n := uint64(0)
	for _, e := range events {
		if e.Code == "LEADER_MOVES" && e.Time.After(begin) {
			n++
		}
	}
	return n, err
}

// DescribeElection describes a leader election that took place between two statuses, or returns "" if there was
// none. A term that began with a voluntary leadership transfer does not count as an election. since is the
// harness time at which before was read.
func (c *Cluster) DescribeElection(ctx context.Context, since int64, before, after Status) (string, error) {
	moves, err := c.CountLeaderTransfers(ctx, since)
	if err != nil || (after.Term <= before.Term+moves && (moves > 0 || after.Leader == before.Leader)) {
		return "", err
	}
	return fmt.Sprintf("an election: leader %s, term %d; before: %s, %d; handed over %d times", after.Leader, after.Term, before.Leader, before.Term, moves), nil
}

// sortEvents returns the Raft log entries in log order, with the other events merged in by time. Log entries
// cannot be sorted by time, because their times may come from different daemons.
func sortEvents(list []Event) []Event {
	byTime := func(a, b Event) int {
		return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.Text, b.Text), cmp.Compare(a.From, b.From))
	}
	var entries, local []Event
	for _, e := range list {
		if e.Index != 0 {
			entries = append(entries, e)
		} else {
			local = append(local, e)
		}
	}
	slices.SortFunc(entries, func(a, b Event) int { return cmp.Or(cmp.Compare(a.Index, b.Index), byTime(a, b)) })
	slices.SortFunc(local, byTime)
	var all []Event
	for _, e := range entries {
		for len(local) > 0 && local[0].Time.Before(e.Time) {
			all, local = append(all, local[0]), local[1:]
		}
		all = append(all, e)
	}
	return append(all, local...)
}

func (c *Cluster) eventsOf(ctx context.Context, node string) ([]Event, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	out, err := c.Lab.Run(ctx, node, "picket", "events", "--json")
	if err != nil {
		return nil, err
	}
	var list []Event
	sc := bufio.NewScanner(strings.NewReader(out.Stdout))
	sc.Buffer(nil, 1<<20)
	for sc.Scan() {
		var e Event
		if err := json.Unmarshal(sc.Bytes(), &e); err != nil {
			return nil, fmt.Errorf("picket events on %s: %w", node, err)
		}
		e.From = node
		list = append(list, e)
	}
	return list, sc.Err()
}
