package cluster

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab"
)

// clockTolerance is the error allowed when Audit compares the time of an event with the time of a power
// command. Different processes take the two from the host's wall clock.
const clockTolerance = 2 * time.Millisecond

// Patterns for Raft log entries as "picket events" prints them, in this version and in the released ones.
var (
	reAttemptBegin   = regexp.MustCompile(`^attempt (\d+): (\S+) powers it (off|on) with (\S+)$`)
	reAttemptEnd     = regexp.MustCompile(`^attempt (\d+) ended: (\S+?),`)
	reIntent         = regexp.MustCompile(`^(\S+) (?:is marked for fencing|must be proven dead): `)
	reGrant          = regexp.MustCompile(`^group (\S+) granted to (\S+) at epoch (\d+): `)
	reRuns           = regexp.MustCompile(`^group (\S+) runs on (\S+)$`)
	reRenewalStopped = regexp.MustCompile(`^group (\S+): its (?:addresses|leases) are (?:no longer renewed|extended no more): `)
	reDeadline       = regexp.MustCompile(`^(\S+) (?:has armed an address deadline of (\S+)$|cannot arm an address deadline|has disarmed its address deadline)`)
	reExpired        = regexp.MustCompile(`^the (?:addresses|leases) of group (\S+) have expired on (\S+): .* for (\S+), (?:longer than|and the limit is) (\S+) = `)
	reRelease        = regexp.MustCompile(`^group (\S+) (?:released by|failed to start on) (\S+): `)
)

// PowerCommand is a chassis control command that a BMC received.
type PowerCommand struct {
	At   time.Time // wall clock time
	Node string    // the node whose BMC received the command
	From string    // the sending node, or the sender's address if it is not a node
	Op   string    // "down", "up", "cycle", "reset" or "soft"
	// the BMC acknowledged the command without executing it
	Lied bool
}

// PowerCommands returns the power commands that the BMCs have received since the given harness time (see
// check.Now), oldest first.
func (c *Cluster) PowerCommands(ctx context.Context, since int64) ([]PowerCommand, error) {
	h, err := c.Lab.History(ctx)
	if err != nil {
		return nil, err
	}
	return c.powerCommands(h, since), nil
}

func (c *Cluster) powerCommands(h check.History, since int64) []PowerCommand {
	var list []PowerCommand
	for _, r := range h.Window(since, 0).Records {
		op, ok := strings.CutPrefix(r.Text, "power ")
		if r.Stream != check.StreamBMC || r.Kind != "power" || !ok {
			continue
		}
		op, note, _ := strings.Cut(op, " ")
		p := PowerCommand{At: time.Unix(0, r.Wall), Node: r.Node, From: r.Source, Op: op, Lied: note != ""}
		if a, err := netip.ParseAddrPort(r.Source); err == nil {
			for i, n := range c.Nodes {
				if a.Addr().Unmap() == netlab.Addr(i, netlab.LinkMgmt) {
					p.From = n
				}
			}
		}
		list = append(list, p)
	}
	return list
}

// fenceAttempt is one use of a fence device, reconstructed from its Raft log entries.
type fenceAttempt struct {
	node, executor, op string
	begun, ended       time.Time
}

// auditor holds the state of Audit while it replays the Raft log in order.
type auditor struct {
	violations     []string
	openIntents    map[string]bool // nodes that are marked for fencing
	confirmedDown  map[string]bool // nodes whose latest fence is confirmed
	attempts       map[string]*fenceAttempt
	owner          map[string]string // by group: the active node, until it releases the group or is confirmed down
	granted        map[string]string // by group: the node that may report the group as running
	intentCounts   map[string]int    // by node: the number of intents, each of which numbers its attempts from 1
	renewalStopped map[string]bool   // groups whose addresses are no longer renewed

	armed     map[string]time.Duration // by node: its address deadline, or 0
	leastWait map[string]time.Duration // by group: the shortest wait that can prove the current expiry
}

func (a *auditor) addViolation(format string, args ...any) {
	a.violations = append(a.violations, fmt.Sprintf(format, args...))
}

// AuditEvents compares the cluster's Raft log with the commands that the BMCs received and returns one sentence for
// each violation. events must cover the whole life of the cluster (a restarted daemon reports entries only as
// far back as its last snapshot), and powers must contain all commands that the BMCs received. The rules are:
//
//   - An attempt to power a node off starts only while there is an open intent to fence that node. An attempt
//     to power it on starts only after the node is confirmed down.
//   - Every power command falls within a committed attempt against the same node, by the node that sent the
//     command and in the same direction. No reset or power cycle is ever sent.
//   - A node is confirmed down only after an intent to fence it, unless the proof is that it rebooted.
//   - A group is granted only after its previous owner has released it, has reported a failed start and stopped
//     what it had started, or has been confirmed down, or after its addresses have gone unrenewed for their
//     whole lifetime, or for the address deadline that it had armed.
//   - A group runs only on the node that it was granted to, and only after the grant.
func AuditEvents(events []Event, powers []PowerCommand) []string {
	a := &auditor{openIntents: map[string]bool{}, confirmedDown: map[string]bool{}, attempts: map[string]*fenceAttempt{}, owner: map[string]string{}, granted: map[string]string{}, intentCounts: map[string]int{}, renewalStopped: map[string]bool{}}
	a.armed, a.leastWait = map[string]time.Duration{}, map[string]time.Duration{}
	seen := map[string]bool{}
	for _, e := range events {
		key := fmt.Sprintf("%d %s %s %s %s", e.Index, e.Kind, e.Node, e.Group, eventType(e))
		if e.Index == 0 || seen[key] {
			continue
		}
		seen[key] = true
		if m := reDeadline.FindStringSubmatch(e.Text); m != nil {
			a.armed[m[1]], _ = time.ParseDuration(m[2]) // 0 if there is none
		}
		if e.Kind == "fence" {
			a.checkFenceEvent(e)
		}
		if e.Kind == "group" {
			a.checkGroupEvent(e)
		}
	}
	for _, p := range powers {
		a.checkPowerCommand(p)
	}
	return a.violations
}

// eventType identifies an event independently of its wording, so that an entry counts once even if nodes of
// different versions have reported it.
func eventType(e Event) string {
	for _, re := range []*regexp.Regexp{reAttemptBegin, reAttemptEnd, reIntent, reGrant, reRuns, reRenewalStopped, reDeadline, reExpired, reRelease} {
		if re.MatchString(e.Text) {
			return re.String()
		}
	}
	return e.Code
}

func (a *auditor) checkFenceEvent(e Event) {
	key := func(n string) string { return fmt.Sprintf("%s/%d/%s", e.Node, a.intentCounts[e.Node], n) }
	switch m := reAttemptBegin.FindStringSubmatch(e.Text); {
	case m != nil:
		if m[3] == "off" && !a.openIntents[e.Node] {
			a.addViolation("entry %d: %s powers %s off without an open intent", e.Index, m[2], e.Node)
		}
		if m[3] == "on" && !a.confirmedDown[e.Node] {
			a.addViolation("entry %d: %s powers %s on before it was confirmed down", e.Index, m[2], e.Node)
		}
		a.attempts[key(m[1])] = &fenceAttempt{node: e.Node, executor: m[2], op: m[3], begun: e.Time}
		return
	case reIntent.MatchString(e.Text):
		a.openIntents[e.Node], a.confirmedDown[e.Node] = true, false
		a.intentCounts[e.Node]++
		return
	case strings.HasPrefix(e.Code, "PROVEN_"):
		if !a.openIntents[e.Node] && e.Code != "PROVEN_REBOOTED" {
			a.addViolation("entry %d: %s is confirmed down without an intent", e.Index, e.Node)
		}
		a.openIntents[e.Node], a.confirmedDown[e.Node] = false, true
		for g, owner := range a.owner {
			if owner == e.Node {
				a.owner[g] = ""
			}
		}
		return
	}
	if m := reAttemptEnd.FindStringSubmatch(e.Text); m != nil {
		t := a.attempts[key(m[1])]
		if t == nil {
			a.addViolation("entry %d: attempt %s against %s ends but never started", e.Index, m[1], e.Node)
		} else if m[2] != "expired" { // the command of an expired attempt may still arrive
			t.ended = e.Time
		}
	}
}

func (a *auditor) checkGroupEvent(e Event) {
	if m := reGrant.FindStringSubmatch(e.Text); m != nil {
		if o := a.owner[m[1]]; o != "" {
			a.addViolation("entry %d: group %s is granted to %s, but %s has neither released it nor been confirmed down", e.Index, m[1], m[2], o)
		}
		a.owner[m[1]], a.granted[m[1]], a.renewalStopped[m[1]] = m[2], m[2], false
	}
	if m := reRenewalStopped.FindStringSubmatch(e.Text); m != nil {
		a.renewalStopped[m[1]] = true
		a.leastWait[m[1]] = cmp.Or(a.armed[a.owner[m[1]]], time.Second) // a lifetime is at least a second
	}
	if m := reExpired.FindStringSubmatch(e.Text); m != nil {
		waited, err := time.ParseDuration(m[3])
		bound, err2 := time.ParseDuration(m[4])
		if !a.renewalStopped[m[1]] || a.owner[m[1]] != m[2] || err != nil || err2 != nil || waited < bound || bound < a.leastWait[m[1]] {
			a.addViolation("entry %d: the wait for the addresses of group %s proves nothing: %s", e.Index, m[1], e.Text)
		}
		a.owner[m[1]], a.granted[m[1]] = "", ""
	}
	if m := reRuns.FindStringSubmatch(e.Text); m != nil && a.granted[m[1]] != m[2] {
		a.addViolation("entry %d: group %s runs on %s without a grant", e.Index, m[1], m[2])
	}
	if m := reRelease.FindStringSubmatch(e.Text); m != nil && a.owner[m[1]] == m[2] {
		a.owner[m[1]], a.granted[m[1]] = "", ""
	}
}

func (a *auditor) checkPowerCommand(p PowerCommand) {
	op := map[string]string{"down": "off", "up": "on"}[p.Op]
	if op == "" {
		a.addViolation("the BMC of %s received %q from %s: picket sends down and up only", p.Node, p.Op, p.From)
		return
	}
	for _, t := range a.attempts {
		if t.node == p.Node && t.executor == p.From && t.op == op && p.At.After(t.begun.Add(-clockTolerance)) && (t.ended.IsZero() || p.At.Before(t.ended.Add(clockTolerance))) {
			return
		}
	}
	a.addViolation("the BMC of %s received power %s from %s at %s, and no attempt in the log covers it", p.Node, p.Op, p.From, p.At.UTC().Format("15:04:05.000"))
}

// Grants returns the grants of a group that events contains, oldest first, each formatted as "NODE EPOCH".
func Grants(events []Event, group string) []string {
	var list []string
	for _, e := range events {
		if m := reGrant.FindStringSubmatch(e.Text); m != nil && m[1] == group && e.Index != 0 {
			list = append(list, m[2]+" "+m[3])
		}
	}
	return slices.Compact(list)
}
