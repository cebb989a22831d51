package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// scenario is what happens to one cluster: a year, or the little of it that shows a fault.
type scenario struct {
	// witnessNode makes node3 a witness.
	witnessNode bool
	// witnessKind makes it a site of two machines, and says where they have their third vote.
	witnessKind string
	// release is the commit that the cluster is made with; "" for today's.
	release string
	// postgres adds the PostgreSQL group: at the start, or after the upgrade from release has been finalized.
	postgres bool
	// placement says where groups are moved before it begins.
	placement map[string]string
	weeks     []week
}

// week is troubles that overlap, in the order of their beginnings. After them all has to be well again.
type week []event

// event is one trouble.
type event struct {
	at    time.Duration // since the week began
	kind  string
	group string
	// target is a node, or a role that is looked up when the time has come: see roles.
	target   string
	duration time.Duration
	// variant chooses among the variants of the kind.
	variant int
}

// Roles of nodes. A role holds when other events are taken out of a story, and a name does not.
const (
	roleOwner  = "owner"  // where clients last reached the group
	roleSpare  = "spare"  // another member
	roleLeader = "leader" // whom status last called so
	roleSame   = "same"   // the node of the event before
)

var roles = []string{roleOwner, roleSpare, roleLeader, roleSame}

func (e event) String() string {
	return fmt.Sprintf("%7s %-24s %-3s %-6s %6s %d", e.at, e.kind, e.group, e.target, e.duration, e.variant)
}

// String is the form that parseScenario reads.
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

// countEvents counts the events of all weeks.
func (s scenario) countEvents() int { return len(slices.Concat(s.weeks...)) }

// parseScenario reads a story. What follows a # is a comment.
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
		return fmt.Errorf("write witness, pair bmc, pair machine, release COMMIT, postgres, placed GROUP NODE, week, or after that: TIME KIND GROUP WHERE LASTS VARIANT")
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
