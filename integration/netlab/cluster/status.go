package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"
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
		Drain      struct {
			Node string `json:"node"`
		} `json:"drain"`
		Survives struct {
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
		Name          string `json:"name"`
		Role          string `json:"role"`
		State         string `json:"state"`
		Mode          string `json:"mode"`
		Incarnation   string `json:"incarnation"`
		BootID        string `json:"boot_id"`
		Voter         bool   `json:"voter"`
		Drained       bool   `json:"drained"`
		SafeToStop    bool   `json:"safe_to_stop"`
		NotSafeToStop struct {
			Code string `json:"code"`
		} `json:"not_safe_to_stop"`
		AddressDeadline struct {
			Armed      bool   `json:"armed"`
			DeadlineMS int64  `json:"deadline_ms"`
			WaitMS     int64  `json:"wait_ms"`
			Why        string `json:"why"`
		} `json:"address_deadline"`
		Behind uint64 `json:"behind"`
		Ping   *struct {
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
		Name   string    `json:"name"`
		State  string    `json:"state"`
		Owner  string    `json:"owner"`
		Epoch  uint64    `json:"epoch"`
		Since  time.Time `json:"since"`
		Reason struct {
			Code   string `json:"code"`
			Text   string `json:"text"`
			Action string `json:"action"`
		} `json:"reason"`
		Deadline struct {
			Covers string `json:"covers"`
			Why    string `json:"why"`
		} `json:"deadline"`
		ClientCheck struct {
			Moves   int      `json:"moves"`
			Probers []Prober `json:"probers"`
		} `json:"client_check"`
	}
	// Prober is one node's result of a group's client check.
	Prober struct {
		State string `json:"state"`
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

// FindLinkFault returns the first condition that reports a network fault: a failed or faulty link, or an
// interface on which the node receives no heartbeats at all.
func (s Status) FindLinkFault() (Condition, bool) {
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

// runPicketJSON runs a picket command and decodes its JSON output. It ignores the exit code, because "picket status"
// prints valid output and exits with 1 or 3 if the cluster is unhealthy.
func (c *Cluster) runPicketJSON(ctx context.Context, node string, into any, args ...string) error {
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

// StatusFromNode returns what picket status --json prints on a node. Tests poll it, so it asks the daemon without starting a process.
func (c *Cluster) StatusFromNode(ctx context.Context, node string) (s Status, err error) {
	client := http.Client{Timeout: commandTimeout, Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return c.Lab.DialUnix(ctx, node, ControlSocket)
		},
		DisableKeepAlives: true,
	}}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://picket/v1/status", nil)
	if err != nil {
		return s, err
	}
	response, err := client.Do(request)
	if err != nil {
		return s, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return s, fmt.Errorf("the status of %s: %s", node, response.Status)
	}
	return s, json.NewDecoder(response.Body).Decode(&s)
}

// NodesWithRunningDaemon returns the nodes whose daemon is running, in the lab's order.
func (c *Cluster) NodesWithRunningDaemon(ctx context.Context) ([]string, error) {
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
	up, err := c.NodesWithRunningDaemon(ctx)
	if err != nil {
		return Status{}, err
	}
	if i := slices.Index(up, c.lastLeader); i > 0 {
		up[0], up[i] = up[i], up[0]
	}
	var best Status
	last := fmt.Errorf("no daemon runs on any node")
	for _, n := range up {
		s, err := c.StatusFromNode(ctx, n)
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
	return f, c.runPicketJSON(ctx, s.Node, &f, "fence", "history", "--json")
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
