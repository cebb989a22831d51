package main

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/picket-ha/picket/integration/check"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// This file simulates an administrator who knows only what status prints, and follows it literally.

// A remedyStep is one step of a remedy: a shell command line to run on a node or, if line is empty, a request
// to get picket running on that node again.
type remedyStep struct{ node, line string }

// The patterns accept the advice of this version and of the released ones. TestParseRemedyMatchesCatalogue checks them.
var (
	reCommand       = regexp.MustCompile(`picket (group (?:start|cleanup|manage|unban)|node (?:online|clear)|fence test|alerts test) ([a-z][a-z0-9]*)( --node node\d)?`)
	reBringBack     = regexp.MustCompile(`(?:start picket on|bring|switch|check|look at(?: the power, the network and the daemon of)?|and the power of) (node\d)|power (node\d) on`)
	reReload        = regexp.MustCompile(`on (node\d): picket reload`)
	reMissing       = regexp.MustCompile(`missing`)
	reShellCommand  = regexp.MustCompile(`^on (node\d)(?:, and not on node\d)?: (.*); then find out`)
	reStopDuplicate = regexp.MustCompile(`^stop it on (node\d), and not on`)
	reGroupName     = regexp.MustCompile(`of group (\w+)`)
)

// parseRemedy returns the steps of the recommended action that status on a node printed for the problem
// described by text.
func parseRemedy(node, text, action string) []remedyStep {
	if m := reShellCommand.FindStringSubmatch(action); m != nil {
		return []remedyStep{{m[1], "export BY_HAND=1; " + m[2]}}
	}
	if m, groupMatch := reStopDuplicate.FindStringSubmatch(action), reGroupName.FindStringSubmatch(text); m != nil && groupMatch != nil && findGroup(groupMatch[1]) != nil && groupMatch[1] != pgGroupName {
		return []remedyStep{{m[1], findGroup(groupMatch[1]).manualCommand("stop")}}
	}
	var list []remedyStep
	for _, m := range reBringBack.FindAllStringSubmatch(action, -1) {
		list = append(list, remedyStep{node: m[1] + m[2]})
	}
	if m := reReload.FindStringSubmatch(action); m != nil {
		list = append(list, remedyStep{m[1], "picket reload"})
	}
	if reMissing.MatchString(action) {
		for _, n := range nodeNames {
			list = append(list, remedyStep{node: n})
		}
	}
	for _, line := range reCommand.FindAllString(action, -1) {
		list = append(list, remedyStep{node, line})
	}
	return list
}

// advice holds the problems and recommended actions in a status.
type advice struct {
	Troubles, Conditions []struct{ Text, Action string }
}

// recommendedRemedies returns the steps that status on a node recommends, without duplicates.
func (lc *labCluster) recommendedRemedies(ctx context.Context, node string) []remedyStep {
	out, err := lc.PicketQuiet(ctx, node, "status", "--json")
	var s struct {
		advice
		Brief *advice
	}
	switch {
	case err != nil:
		return []remedyStep{{node: node}} // An administrator who cannot log in checks the machine.
	case json.Unmarshal([]byte(out.Stdout), &s) != nil:
		if strings.Contains(out.Stderr, "systemctl start picket") {
			return []remedyStep{{node: node}}
		}
		return nil
	case s.Brief != nil:
		s.advice = *s.Brief
	}
	var list []remedyStep
	for _, a := range slices.Concat(s.Troubles, s.Conditions) {
		for _, x := range parseRemedy(node, a.Text, a.Action) {
			if slices.Contains(lc.Nodes, x.node) && !slices.Contains(list, x) {
				list = append(list, x)
			}
		}
	}
	return list
}

// oldReleaseRemedies returns the steps that earlier releases require after a failure but do not print. It returns
// nothing once the upgrade has been finalized.
func (lc *labCluster) oldReleaseRemedies(node string) (list []remedyStep) {
	for _, g := range scriptGroups {
		if !lc.finalized.Load() {
			list = append(list, remedyStep{node, "picket group cleanup " + g.name})
		}
	}
	return list
}

// performStep performs a step and describes it. The description is empty if there was nothing to do. An error
// is returned only if the step's command line fails.
func (lc *labCluster) performStep(ctx context.Context, s remedyStep) (string, error) {
	if s.line != "" {
		began := check.Now()
		if err := lc.runShell(ctx, s.node, s.line); err != nil {
			return fmt.Sprintf("on %s: %v", s.node, err), err
		}
		if s.line == "picket reload" {
			lc.reloadsMu.Lock()
			defer lc.reloadsMu.Unlock()
			lc.adminReloads = append(lc.adminReloads, adminReload{s.node, began, check.Now()})
		}
		return fmt.Sprintf("on %s: %s", s.node, s.line), nil
	}
	n, err := lc.Lab.Node(ctx, s.node)
	switch {
	case err != nil || n.Power == "unplugged" || n.Power == "on" && n.DaemonPID != 0:
		return "", nil
	case n.Power == "off":
		return fmt.Sprintf("switches %s on: %v", s.node, lc.Lab.SetPower(ctx, s.node, true)), nil
	}
	return fmt.Sprintf("starts picket on %s: %v", s.node, lc.Lab.StartDaemon(ctx, s.node)), nil
}

// healthProblem describes why the cluster is not healthy, according to the client, the instance locks and
// status. It returns "" if the cluster is healthy.
func (lc *labCluster) healthProblem(ctx context.Context) string {
	alive, _ := listInstances(lc.sharedDir())
	for _, g := range lc.groups() {
		if !lc.observer.isServed(g.name) {
			return g.name + " is not served"
		}
	}
	if len(alive) != len(scriptGroups) {
		return "these run: " + strings.Join(alive, ", ")
	}
	for _, n := range lc.Nodes {
		s, err := lc.StatusFromNode(ctx, n)
		switch {
		case err != nil:
			return err.Error()
		case s.State != "ok" || slices.ContainsFunc(s.Groups, func(g cluster.Group) bool { return g.State != "running" }):
			return s.Summary()
		}
	}
	return lc.databaseProblem(ctx)
}
