package convert

import (
	"slices"
	"strings"
)

// command makes a node; on is the machine on which it is run.
type command struct{ on, command string }

// commands are those that make the nodes, in order.
func (r Result) commands() []command {
	links := " --link IF=ADDRESS"
	if len(r.Links) > 0 {
		links = " --link " + strings.Join(r.Links, "=ADDRESS --link ") + "=ADDRESS"
	}
	var out []command
	for i, n := range r.Nodes {
		verb := "picket join ADDRESS --token-file - --name " + n.Name
		if i == 0 {
			verb = "picket init --cluster " + r.Cluster + " --name " + n.Name
		}
		out = append(out, command{Show(n.Host), verb + links})
	}
	if len(r.Nodes) == 2 {
		out = append(out, command{"a third machine", "picket join ADDRESS --token-file - --name witness --role witness --link IF=ADDRESS"})
	}
	return out
}

// NoTakeover says which nodes lack a fence device and what that means, "" if none does.
func (r Result) NoTakeover() string {
	var none []string
	for _, n := range r.Nodes {
		if len(n.Fence) == 0 {
			none = append(none, n.Name)
		}
	}
	if !r.Fencing || len(none) == 0 || len(r.Groups) == 0 {
		return ""
	}
	who := List(none) + " have"
	if len(none) == 1 {
		who = none[0] + " has"
	}
	return "until " + who + " a fence device, a node without one that dies is not taken over"
}

// fenceRemedy says how a node that dies comes to be taken over.
func (r Result) fenceRemedy() string {
	fix := "add 'fence:' to each in the cluster file (docs/fencing.md)"
	var expiring []string
	for _, g := range r.Groups {
		proof := slices.ContainsFunc(g.Settings, func(p Pair) bool { return p.Key == "proof" })
		if !proof && !slices.ContainsFunc(g.Resources, func(x Resource) bool { return !x.Runs() || x.Keys[0].Key != "ip" }) {
			expiring = append(expiring, g.Name)
		}
	}
	if len(expiring) > 0 {
		fix += "; a group of nothing but addresses (" + List(expiring) + ") needs none if you add 'proof: expiry' to it"
	}
	return fix
}

// Next is what the administrator does from here on, in order, a sentence or a command each. The service is down between
// the stop of the other cluster manager and the apply, and at no other time.
func (r Result) Next() []string {
	if r.Stop == "" {
		return []string{"leave " + r.Manager + " as it is: there is nothing that picket could take over"}
	}
	if len(r.Unserved) > 0 {
		return []string{
			"leave " + r.Manager + " running, and do not apply the cluster file: " +
				"it would not look after the replicated data of " + List(r.Unserved),
			"see at the top what can be done about that; docs/moving.md has the steps from there",
		}
	}
	machines := "on every node"
	if len(r.Nodes) == 2 {
		machines = "on both nodes and on a third machine that votes"
	}
	steps := []string{
		"if you like, let picket run in shadow mode first, beside the old cluster manager: " +
			"it decides, and touches nothing (picket init --shadow, docs/moving.md)",
		"do what is left to do above, and read the cluster file",
		"install picket " + machines + "; " + r.Manager + " goes on meanwhile",
	}
	for i, c := range r.commands() {
		s := "on " + c.on + ": " + c.command
		if i == 1 {
			s += " (each join asks for a token, from 'picket token create' on " + Show(r.Nodes[0].Host) + ")"
		}
		steps = append(steps, s)
	}
	if slices.ContainsFunc(r.Nodes, Node.hasBMC) {
		steps = append(steps, "write the passwords of the BMCs to "+PasswordFile("NODE")+" (mode 0600) on every machine")
	}
	if s := r.NoTakeover(); s != "" {
		steps = append(steps, s+": "+r.fenceRemedy())
	}
	dryRun := "picket apply --dry-run FILE, until no node lacks anything"
	if r.has("drbd") {
		dryRun += " but lines in /etc/drbd.d: leave those as they are while " + r.Manager + " runs"
	}
	steps = append(steps, dryRun)
	if r.Lacks() {
		steps = append(steps, "do not go on before all that the cluster file lacks (above) has a place, or is not needed")
	}
	before, after := r.handOver()
	steps = slices.Concat(steps, before, []string{r.Stop}, after)
	steps = append(steps, "picket apply FILE, then picket status")
	for _, g := range r.Groups {
		// Some agents need a new copy of the data after each move.
		if g.Stopped == "" && len(g.With) == 0 && !g.has("clone") && !g.has("promote") && !g.has("follow") && len(g.Nodes) > 1 {
			return append(steps, "try it: picket group move "+g.Name+" --to "+g.Nodes[1])
		}
	}
	return steps
}
