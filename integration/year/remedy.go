package main

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// An administrator who knows nothing but what status prints, and does that to the letter.

// step is one thing that a remedy asks for: a command line on a node, or with line "" that the node runs picket again.
type step struct{ node, line string }

// The patterns accept the advice of this version and of the released ones. TestStepsFollowTheCatalogue checks them.
var (
	reCommand = regexp.MustCompile(`picket (group (?:start|cleanup|manage|unban)|node (?:online|clear)|fence test|alerts test) ([a-z][a-z0-9]*)( --node node\d)?`)
	reBack    = regexp.MustCompile(`(?:start picket on|bring|switch|check|look at(?: the power, the network and the daemon of)?|and the power of) (node\d)|power (node\d) on`)
	reReload  = regexp.MustCompile(`on (node\d): picket reload`)
	reMissing = regexp.MustCompile(`missing`)
	reLine    = regexp.MustCompile(`^on (node\d)(?:, and not on node\d)?: (.*); then find out`)
	reStopIt  = regexp.MustCompile(`^stop it on (node\d), and not on`)
	reOfGroup = regexp.MustCompile(`of group (\w+)`)
)

// steps reads a remedy that status has printed on a node below a text.
func steps(node, text, action string) []step {
	if m := reLine.FindStringSubmatch(action); m != nil {
		return []step{{m[1], "export BY_HAND=1; " + m[2]}}
	}
	if m, of := reStopIt.FindStringSubmatch(action), reOfGroup.FindStringSubmatch(text); m != nil && of != nil && groupNamed(of[1]) != nil && of[1] != pg {
		return []step{{m[1], groupNamed(of[1]).byHand("stop")}}
	}
	var list []step
	for _, m := range reBack.FindAllStringSubmatch(action, -1) {
		list = append(list, step{node: m[1] + m[2]})
	}
	if m := reReload.FindStringSubmatch(action); m != nil {
		list = append(list, step{m[1], "picket reload"})
	}
	if reMissing.MatchString(action) {
		for _, n := range nodes {
			list = append(list, step{node: n})
		}
	}
	for _, line := range reCommand.FindAllString(action, -1) {
		list = append(list, step{node, line})
	}
	return list
}

// advice is what status prints of troubles and conditions.
type advice struct {
	Troubles, Conditions []struct{ Text, Action string }
}

// advised lists what status on a node asks for.
func (w *world) advised(ctx context.Context, node string) []step {
	out, err := w.Ask(ctx, node, "status", "--json")
	var s struct {
		advice
		Brief *advice
	}
	switch {
	case err != nil:
		return []step{{node: node}} // who cannot log in goes to the machine
	case json.Unmarshal([]byte(out.Stdout), &s) != nil:
		if strings.Contains(out.Stderr, "systemctl start picket") {
			return []step{{node: node}}
		}
		return nil
	case s.Brief != nil:
		s.advice = *s.Brief
	}
	var list []step
	for _, a := range slices.Concat(s.Troubles, s.Conditions) {
		for _, x := range steps(node, a.Text, a.Action) {
			if slices.Contains(w.Nodes, x.node) && !slices.Contains(list, x) {
				list = append(list, x)
			}
		}
	}
	return list
}

// byTheManual is what the releases want after a failure, and do not print.
func (w *world) byTheManual(node string) (list []step) {
	for _, g := range groups {
		if !w.finalized.Load() {
			list = append(list, step{node, "picket group cleanup " + g.name})
		}
	}
	return list
}

// follow performs a step and describes it. The description is empty if there was nothing to do. The error is that of the
// step's command line.
func (w *world) follow(ctx context.Context, s step) (string, error) {
	if s.line != "" {
		if err := w.sh(ctx, s.node, s.line); err != nil {
			return fmt.Sprintf("on %s: %v", s.node, err), err
		}
		return fmt.Sprintf("on %s: %s", s.node, s.line), nil
	}
	n, err := w.Lab.Node(ctx, s.node)
	switch {
	case err != nil || n.Power == "unplugged" || n.Power == "on" && n.DaemonPID != 0:
		return "", nil
	case n.Power == "off":
		return fmt.Sprintf("switches %s on: %v", s.node, w.Lab.Power(ctx, s.node, true)), nil
	}
	return fmt.Sprintf("starts picket on %s: %v", s.node, w.Lab.StartDaemon(ctx, s.node)), nil
}

// unwell says what keeps all from being well, by the client, the kernel and status; "" for nothing.
func (w *world) unwell(ctx context.Context) string {
	alive, _ := living(w.shared())
	for _, g := range w.groups() {
		if !w.seen.served(g.name) {
			return g.name + " is not served"
		}
	}
	if len(alive) != len(groups) {
		return "these run: " + strings.Join(alive, ", ")
	}
	for _, n := range w.Nodes {
		s, err := w.StatusOf(ctx, n)
		switch {
		case err != nil:
			return err.Error()
		case s.State != "ok" || slices.ContainsFunc(s.Groups, func(g cluster.Group) bool { return g.State != "running" }):
			return s.Line()
		}
	}
	return w.databaseProblem(ctx)
}
