package convert

import (
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/display"
)

// setupCommand is a command line that creates a picket node, with the host on which to run it.
type setupCommand struct{ host, line string }

// setupCommands returns the commands that create the nodes, in order. A two-node cluster also gets a witness
// node.
func (r Result) setupCommands() []setupCommand {
	links := " --link IF=ADDRESS"
	if len(r.Links) > 0 {
		links = " --link " + strings.Join(r.Links, "=ADDRESS --link ") + "=ADDRESS"
	}
	var out []setupCommand
	for i, n := range r.Nodes {
		verb := "picket join ADDRESS --token-file - --name " + n.Name
		if i == 0 {
			verb = "picket init --cluster " + r.Cluster + " --name " + n.Name
		}
		out = append(out, setupCommand{Printable(n.Host), verb + links})
	}
	if len(r.Nodes) == 2 {
		out = append(out, setupCommand{"a third machine", "picket join ADDRESS --token-file - --name witness --role witness --link IF=ADDRESS"})
	}
	return out
}

// FencingWarning returns a warning that names the nodes without a fence device and states the consequence. It
// returns "" if no node needs one.
func (r Result) FencingWarning() string {
	var unfenced []string
	for _, n := range r.Nodes {
		if len(n.Fence) == 0 {
			unfenced = append(unfenced, n.Name)
		}
	}
	if !r.Fencing || len(unfenced) == 0 || len(r.Groups) == 0 {
		return ""
	}
	subject := display.And(unfenced) + " have"
	if len(unfenced) == 1 {
		subject = unfenced[0] + " has"
	}
	return "until " + subject + " a fence device, the groups of a failed node without one do not fail over automatically"
}

// fenceRemedy returns advice on making failover automatic for the nodes that have no fence device.
func (r Result) fenceRemedy() string {
	fix := "add 'fence:' to each of those nodes in the cluster configuration (docs/how-to/fencing.md)"
	var expiring []string
	for _, g := range r.Groups {
		proof := slices.ContainsFunc(g.Settings, func(p Pair) bool { return p.Key == "proof" })
		if !proof && !slices.ContainsFunc(g.Resources, func(x Resource) bool { return !x.IsImported() || x.Keys[0].Key != "ip" }) {
			expiring = append(expiring, g.Name)
		}
	}
	if len(expiring) > 0 {
		fix += "; a group that contains only virtual IPs (" + display.And(expiring) + ") needs no fence device if you add " +
			"'proof: expiry' to it"
	}
	return fix
}

// MigrationSteps returns the steps that the administrator must follow, in order. Each step is a sentence or a
// command. The services are down only between the stop of the old cluster manager and the apply.
func (r Result) MigrationSteps() []string {
	if r.Stop == "" {
		return []string{"keep " + r.Manager + " as it is, because there is nothing for picket to take over"}
	}
	if len(r.Unserved) > 0 {
		return []string{
			"keep " + r.Manager + " running and do not apply the cluster configuration, because picket would not " +
				"manage the replicated data of " + display.And(r.Unserved),
			"resolve the problems at the top of this report, and then follow the steps in docs/how-to/migrate.md",
		}
	}
	machines := "on every node"
	if len(r.Nodes) == 2 {
		machines = "on both nodes and on a third machine that acts as the witness"
	}
	steps := []string{
		"optionally, run picket in shadow mode alongside the old cluster manager first. It then reports what it would " +
			"do without changing anything (picket init --shadow, docs/how-to/migrate.md)",
		"complete the required actions listed above, and review the cluster configuration",
		"install picket " + machines + ". " + r.Manager + " can keep running meanwhile",
	}
	for i, c := range r.setupCommands() {
		s := "on " + c.host + ": " + c.line
		if i == 1 {
			s += " (each join prompts for a token, which 'picket token create' prints on " + Printable(r.Nodes[0].Host) + ")"
		}
		steps = append(steps, s)
	}
	if slices.ContainsFunc(r.Nodes, Node.hasBMC) {
		steps = append(steps, "on every machine, write the password of each BMC to "+BMCPasswordPath("NODE")+" (mode 0600)")
	}
	if s := r.FencingWarning(); s != "" {
		steps = append(steps, s+": "+r.fenceRemedy())
	}
	dryRun := "run 'picket apply --dry-run FILE' and fix the problems that it reports"
	if r.hasResourceKey("drbd") {
		dryRun += ", except those in /etc/drbd.d, which you must not change while " + r.Manager + " is running"
	}
	steps = append(steps, dryRun)
	if r.HasLosses() {
		steps = append(steps, "do not continue until everything listed as missing above has been added or is known to "+
			"be unnecessary")
	}
	before, after := r.replicationSteps()
	if len(r.Disable) > 0 {
		after = append(after, "on every node, run 'systemctl disable --now "+strings.Join(r.Disable, " ")+
			"', because picket now starts and stops "+display.And(r.Disable))
	}
	steps = slices.Concat(steps, before, []string{r.Stop}, after)
	steps = append(steps, "run 'picket apply FILE', and then check the result with 'picket status'")
	for _, g := range r.Groups {
		// Promotable resources are excluded because some agents must reinitialize a replica after every move.
		if g.Stopped == "" && len(g.With) == 0 &&
			!g.hasResourceKey("clone") && !g.hasResourceKey("promote") && !g.hasResourceKey("follow") && len(g.Nodes) > 1 {
			return append(steps, "test a switchover: picket group move "+g.Name+" --to "+g.Nodes[1])
		}
	}
	return steps
}
