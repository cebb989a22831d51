package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A scenario describes a cluster and the events that happen to it. It is either a generated year or a short
// sequence that reproduces a bug.
type scenario struct {
	// witnessNode makes node3 a witness node.
	witnessNode bool
	// witnessKind, if set, selects a two-node cluster with that kind of witness.
	witnessKind string
	// release is the commit of the version that the cluster is created with, or "" for the current version.
	release string
	// postgres adds the PostgreSQL group: at the start, or after the upgrade from release has been finalized.
	postgres bool
	// expiry gives the group expiryGroupName the setting "proof: expiry".
	expiry bool
	// placement maps groups to the nodes to which they are moved before the first week.
	placement map[string]string
	weeks     []week
}

// A week is a list of overlapping events, sorted by start time. The cluster must become healthy again after the
// last one.
type week []event

// An event is one planned fault or administrative action.
type event struct {
	at    time.Duration // since the start of the week
	kind  string
	group string
	// target is a node name, or one of roles, which is resolved when the event starts.
	target   string
	duration time.Duration
	// variant selects among the variants of the kind.
	variant int
}

// The roles by which an event can select its node. Unlike a node name, a role keeps its meaning when other
// events are removed from a scenario.
const (
	roleOwner  = "owner"  // the node on which the client last reached the group
	roleSpare  = "spare"  // a member other than the owner
	roleLeader = "leader" // the leader according to the latest status
	roleSame   = "same"   // the node of the preceding event
)

var roles = []string{roleOwner, roleSpare, roleLeader, roleSame}

func (e event) String() string {
	return fmt.Sprintf("%7s %-24s %-3s %-6s %6s %d", e.at, e.kind, e.group, e.target, e.duration, e.variant)
}

// String returns the scenario in the format that parseScenario reads.
func (s scenario) String() string {
	var b strings.Builder
	if s.witnessNode {
		b.WriteString("witness\n")
	}
	if s.witnessKind != "" {
		fmt.Fprintf(&b, "pair %s\n", s.witnessKind)
	}
	if s.release != "" {
		fmt.Fprintf(&b, "release %s\n", s.release)
	}
	if s.postgres {
		b.WriteString("postgres\n")
	}
	if s.expiry {
		b.WriteString("expiry\n")
	}
	for _, g := range allGroups {
		if n := s.placement[g.name]; n != "" {
			fmt.Fprintf(&b, "placed %s %s\n", g.name, n)
		}
	}
	for _, w := range s.weeks {
		b.WriteString("week\n")
		for _, e := range w {
			fmt.Fprintln(&b, e)
		}
	}
	return b.String()
}

// countEvents returns the number of events in all weeks.
func (s scenario) countEvents() int { return len(slices.Concat(s.weeks...)) }

// parseScenario parses the text of a scenario file, in which # starts a comment. name is used in error
// messages.
func parseScenario(name, text string) (scenario, error) {
	var s scenario
	for i, line := range strings.Split(text, "\n") {
		line, _, _ = strings.Cut(line, "#")
		if err := s.parseLine(strings.Fields(line)); err != nil {
			return s, fmt.Errorf("%s:%d: %w", name, i+1, err)
		}
	}
	if s.countEvents() == 0 {
		return s, fmt.Errorf("%s: the scenario has no events", name)
	}
	usesDatabase := slices.ContainsFunc(slices.Concat(s.weeks...), func(e event) bool { return e.group == pgGroupName })
	if (usesDatabase || s.placement[pgGroupName] != "") && !s.postgres {
		return s, fmt.Errorf("%s: group %s requires the line \"postgres\"", name, pgGroupName)
	}
	if s.placement[pgGroupName] != "" && s.release != "" {
		return s, fmt.Errorf("%s: group %s cannot be placed, because it is added after the upgrade", name, pgGroupName)
	}
	return s, nil
}

func (s *scenario) parseLine(f []string) error {
	switch {
	case len(f) == 0:
	case len(f) == 1 && f[0] == "witness":
		s.witnessNode = true
	case len(f) == 2 && f[0] == "pair" && slices.Contains(witnessKinds, f[1]):
		s.witnessKind = f[1]
	case len(f) == 1 && f[0] == "postgres":
		s.postgres = true
	case len(f) == 1 && f[0] == "expiry":
		s.expiry = true
	case len(f) == 1 && f[0] == "week":
		s.weeks = append(s.weeks, nil)
	case len(f) == 2 && f[0] == "release":
		s.release = f[1]
	case len(f) == 3 && f[0] == "placed" && findGroup(f[1]) != nil && slices.Contains(nodeNames, f[2]):
		if s.placement == nil {
			s.placement = map[string]string{}
		}
		s.placement[f[1]] = f[2]
	case len(f) == 6 && len(s.weeks) > 0:
		e, err := parseEvent(f)
		w := &s.weeks[len(s.weeks)-1]
		if err == nil && len(*w) > 0 && e.at < (*w)[len(*w)-1].at {
			err = fmt.Errorf("%s is earlier than the previous line: list the events in chronological order", e.at)
		}
		*w = append(*w, e)
		return err
	default:
		return fmt.Errorf("write witness, pair bmc, pair machine, release COMMIT, postgres, expiry, placed GROUP NODE, week, or after that: TIME KIND GROUP WHERE LASTS VARIANT")
	}
	return nil
}

func parseEvent(f []string) (e event, err error) {
	e = event{kind: f[1], group: f[2], target: f[3]}
	if e.at, err = time.ParseDuration(f[0]); err != nil {
		return e, err
	}
	if e.duration, err = time.ParseDuration(f[4]); err != nil {
		return e, err
	}
	switch e.variant, err = strconv.Atoi(f[5]); {
	case err != nil || e.variant < 0:
		return e, fmt.Errorf("the variant %q is not a non-negative integer", f[5])
	case findKind(e.kind) == nil:
		return e, fmt.Errorf("unknown kind %q: use -kinds to list the kinds", e.kind)
	case findGroup(e.group) == nil:
		return e, fmt.Errorf("unknown group %q: use web, db, app or pg", e.group)
	case e.group == pgGroupName && findKind(e.kind).needsScript():
		return e, fmt.Errorf("%s requires a script, and group %s has none", e.kind, pgGroupName)
	case e.group != pgGroupName && findKind(e.kind).onlyGroup == pgGroupName:
		return e, fmt.Errorf("%s applies only to group %s", e.kind, pgGroupName)
	case !slices.Contains(roles, e.target) && !slices.Contains(nodeNames, e.target):
		return e, fmt.Errorf("unknown node %q: use %s", e.target, strings.Join(slices.Concat(roles, nodeNames), ", "))
	}
	return e, nil
}
