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

// These types describe the parts of picket's --json output that the scenarios and tests read. They duplicate
// the product's types on purpose: a test that decoded with the product's own types would not notice a change to
// the output that users rely on.
type (
	// Status is the output of "picket status --json".
	Status struct {
		Node   string `json:"node"`
		Leader string `json:"leader"`
		Term   uint64 `json:"term"`
		Index  uint64 `json:"index"`
		Quorum struct {
			Voters    int  `json:"voters"`
			Reachable int  `json:"reachable"`
			OK        bool `json:"ok"`
		} `json:"quorum"`
		Witness struct {
			Address string `json:"address"`
			Place   string `json:"place"`
			Epoch   string `json:"epoch"`
			Holder  string `json:"holder"`
		} `json:"witness"`
		State      string      `json:"state"`
		Conditions []Condition `json:"conditions"`
		Nodes      []Node      `json:"nodes"`
		Groups     []Group     `json:"groups"`
		Source     string      `json:"source"`
		Survives   struct {
			AnyOne bool `json:"any_one"`
			Nodes  []struct {
				Node string `json:"node"`
				OK   bool   `json:"ok"`
			} `json:"nodes"`
		} `json:"survives"`
	}
	// Condition is a problem that a Status reports.
	Condition struct {
		Code    string `json:"code"`
		Text    string `json:"text"`
		Action  string `json:"action"`
		Subject string `json:"subject"`
	}
	// Node is a node in a Status.
	Node struct {
		Name        string `json:"name"`
		Role        string `json:"role"`
		State       string `json:"state"`
		Mode        string `json:"mode"`
		Incarnation string `json:"incarnation"`
		BootID      string `json:"boot_id"`
		Voter       bool   `json:"voter"`
		Behind      uint64 `json:"behind"`
		Ping        *struct {
			Reachable int `json:"reachable"`
			Total     int `json:"total"`
		} `json:"ping"`
		Fence []struct {
			Device string `json:"device"`
			State  string `json:"state"`
			Text   string `json:"text"`
		} `json:"fence"`
		Links []struct {
			Peer      string `json:"peer"`
			Interface string `json:"interface"`
			State     string `json:"state"`
			Addr      string `json:"addr"`
		} `json:"links"`
	}
	// Group is a resource group in a Status.
	Group struct {
		Name   string `json:"name"`
		State  string `json:"state"`
		Owner  string `json:"owner"`
		Epoch  uint64 `json:"epoch"`
		Reason struct {
			Code   string `json:"code"`
			Text   string `json:"text"`
			Action string `json:"action"`
		} `json:"reason"`
	}
	// Event is one line of "picket events --json". Index is 0 if the event is not a Raft log entry.
	Event struct {
		Time  time.Time `json:"time"`
		Index uint64    `json:"index"`
		Node  string    `json:"node"`
		Group string    `json:"group"`
		Kind  string    `json:"kind"`
		Code  string    `json:"code"`
		Text  string    `json:"text"`
		// From is the node whose daemon reported the event with the earliest time.
		From string `json:"-"`
	}
	// Fence is one fencing operation in the output of "picket fence history --json".
	Fence struct {
		Intent   uint64    `json:"intent"`
		Node     string    `json:"node"`
		BootID   string    `json:"boot_id"`
		Code     string    `json:"code"`
		Text     string    `json:"text"`
		State    string    `json:"state"`
		Attempts []Attempt `json:"attempts"`
		Evidence string    `json:"evidence"`
		Operator string    `json:"operator"`
		Reason   string    `json:"reason"`
	}
	// Attempt is one use of a fence device within a Fence.
	Attempt struct {
		Device   string `json:"device"`
		Executor string `json:"executor"`
		Outcome  string `json:"outcome"`
		Text     string `json:"text"`
	}
)

// Group returns the named group, or the zero Group if there is none.
func (s Status) Group(name string) Group {
	for _, g := range s.Groups {
		if g.Name == name {
			return g
		}
	}
	return Group{}
}

// NodeNamed returns the named node, or the zero Node if there is none.
func (s Status) NodeNamed(name string) Node {
	for _, n := range s.Nodes {
		if n.Name == name {
			return n
		}
	}
	return Node{}
}

// FindCondition returns the first condition with the given code and subject. An empty subject matches any
// subject.
func (s Status) FindCondition(code, subject string) (Condition, bool) {
	for _, c := range s.Conditions {
		if c.Code == code && (subject == "" || c.Subject == subject) {
			return c, true
		}
	}
	return Condition{}, false
}

// LinkCondition returns the first condition that reports a network fault: a failed or faulty link, or an
// interface on which the node receives no heartbeats at all.
func (s Status) LinkCondition() (Condition, bool) {
	for _, c := range s.Conditions {
		if c.Code == "NIC_DEAF" || strings.HasPrefix(c.Code, "LINK_") {
			return c, true
		}
	}
	return Condition{}, false
}

// IsCurrent reports whether the status comes from a node that has quorum and has caught up with the leader. A
// daemon that has just started may instead report the stale state from its disk.
func (s Status) IsCurrent() bool {
	return s.Quorum.OK && s.Leader != "" && !slices.ContainsFunc(s.Conditions, func(c Condition) bool { return c.Code == "CATCHING_UP" })
}

// runJSON runs a picket command and decodes its JSON output. It ignores the exit code, because "picket status"
// prints valid output and exits with 1 or 3 if the cluster is unhealthy.
func (c *Cluster) runJSON(ctx context.Context, node string, into any, args ...string) error {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	out, err := c.Lab.Run(ctx, node, append([]string{"picket"}, args...)...)
	if err != nil {
		return err
	}
	if err := json.Unmarshal([]byte(out.Stdout), into); err != nil {
		return fmt.Errorf("picket %s on %s: exit code %d: %s", strings.Join(args, " "), node, out.Code, firstNonEmpty(out.Stderr, out.Stdout, "no answer"))
	}
	return nil
}

// StatusOf returns the status as one node reports it.
func (c *Cluster) StatusOf(ctx context.Context, node string) (Status, error) {
	var s Status
	return s, c.runJSON(ctx, node, &s, "status", "--json")
}

// RunningNodes returns the nodes whose daemon is running, in the lab's order.
func (c *Cluster) RunningNodes(ctx context.Context) ([]string, error) {
	st, err := c.Lab.Status(ctx)
	if err != nil {
		return nil, err
	}
	var up []string
	for _, n := range st.Nodes {
		if n.Power == "on" && n.Daemon == "running" {
			up = append(up, n.Name)
		}
	}
	return up, nil
}

// Status queries the running nodes in turn. It returns the leader's status if possible, and otherwise prefers
// one for which IsCurrent is true.
func (c *Cluster) Status(ctx context.Context) (Status, error) {
	up, err := c.RunningNodes(ctx)
	if err != nil {
		return Status{}, err
	}
	if i := slices.Index(up, c.lastLeader); i > 0 {
		up[0], up[i] = up[i], up[0]
	}
	var best Status
	last := fmt.Errorf("no daemon runs on any node")
	for _, n := range up {
		s, err := c.StatusOf(ctx, n)
		switch {
		case err != nil:
			last = err
		case s.Leader == n && s.Quorum.OK:
			c.lastLeader = n
			return s, nil
		case best.Node == "" || s.IsCurrent() && !best.IsCurrent():
			best = s
		}
	}
	if best.Node == "" {
		return best, last
	}
	return best, nil
}

// Fences returns the fencing history from the node that Status selects.
func (c *Cluster) Fences(ctx context.Context) ([]Fence, error) {
	s, err := c.Status(ctx)
	if err != nil {
		return nil, err
	}
	var f []Fence
	return f, c.runJSON(ctx, s.Node, &f, "fence", "history", "--json")
}

// Events merges the events of all running daemons with those from earlier calls. Each Raft log entry appears
// once, with the earliest time at which any daemon applied it. Other events, such as link changes and
// scheduling delays, appear once for each daemon that reported them.
//
// Events from earlier calls are kept because a daemon's information is lost when it dies. After a restart it
// reports old log entries again, but not old link events. In addition, the executor of a fence applies an entry
// before a follower learns that the entry is committed, so no other node has the earliest time.
func (c *Cluster) Events(ctx context.Context) ([]Event, error) {
	up, err := c.RunningNodes(ctx)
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

// CountHandovers returns the number of terms since the given harness time that began with a voluntary
// leadership transfer (LEADER_MOVES).
func (c *Cluster) CountHandovers(ctx context.Context, since int64) (uint64, error) {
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
	moves, err := c.CountHandovers(ctx, since)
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

// firstNonEmpty returns the first text that is not blank, without surrounding white space.
func firstNonEmpty(texts ...string) string {
	for _, t := range texts {
		if t = strings.TrimSpace(t); t != "" {
			return t
		}
	}
	return ""
}

// containsWrapped is like strings.Contains for text that may have been wrapped to the width of a terminal.
func containsWrapped(text, part string) bool {
	return strings.Contains(strings.Join(strings.Fields(text), " "), part)
}
