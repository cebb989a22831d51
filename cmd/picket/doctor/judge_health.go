package doctor

import (
	"cmp"
	"fmt"
	"strings"
)

func (j *checker) checkHealthEndpoint() {
	if j.facts.Daemon == nil {
		j.reportSkipped("the health endpoint: " + needsDaemonText)
		return
	}
	switch e := j.facts.Daemon.HealthEndpoint; {
	case e == nil:
		j.reportOK("the health endpoint for load balancers is disabled")
	case e.Problem != "":
		j.report("", Bad, fmt.Sprintf("the health endpoint cannot listen on %s, so load balancers send this node no clients: %s", e.Addr, e.Problem),
			"free that port, and picket opens it automatically; or change 'health' in node.yaml, then run: picket reload")
	default:
		text := fmt.Sprintf("the health endpoint listens on %s, and answers 200 for %s", e.Addr, cmp.Or(strings.Join(e.Serving, ", "), "no group"))
		if e.RootGroup != "" {
			text += "; /primary and /replica refer to group " + e.RootGroup
		}
		j.reportBlockedPort("", j.facts.HealthFirewall, "the port of the health endpoint",
			"a load balancer that cannot reach it sends this node no clients", "allow TCP connections from the load balancers to "+e.Addr)
		j.reportOKIfNoFindings(text)
	}
}

// reportBlockedPort warns about firewall rules that may keep clients away from a TCP port.
func (j *checker) reportBlockedPort(subject string, w FirewallFacts, port, effect, remedy string) {
	for _, rule := range w.Drops {
		// The manual recommends a rule that admits only certain sources, and picket does not know the clients' addresses.
		if !strings.Contains(rule, "saddr") && !strings.Contains(rule, " -s ") && !strings.Contains(rule, "udp") {
			j.report(subject, Warn, "a firewall rule drops "+port+" ("+rule+"); "+effect, remedy)
		}
	}
	for _, chain := range w.Policy {
		j.report(subject, Warn, chain+" drops packets by default and has no rule for "+port+"; "+effect, remedy)
	}
}
