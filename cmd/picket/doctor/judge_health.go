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
		j.checkHealthFirewall(e.Addr)
		j.reportOKIfNoFindings(text)
	}
}

// checkHealthFirewall warns about firewall rules that may keep load balancers away from the health endpoint at addr.
func (j *checker) checkHealthFirewall(addr string) {
	const effect = "; a load balancer that cannot reach it sends this node no clients"
	remedy := "allow TCP connections from the load balancers to " + addr
	for _, rule := range j.facts.HealthFirewall.Drops {
		// The manual recommends a rule that admits only certain sources, and picket does not know the balancers' addresses.
		if !strings.Contains(rule, "saddr") && !strings.Contains(rule, " -s ") && !strings.Contains(rule, "udp") {
			j.report("", Warn, "a firewall rule drops the port of the health endpoint ("+rule+")"+effect, remedy)
		}
	}
	for _, chain := range j.facts.HealthFirewall.Policy {
		j.report("", Warn, chain+" drops packets by default and has no rule for the port of the health endpoint"+effect, remedy)
	}
}
