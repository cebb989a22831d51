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
		j.reportHealthPort(text)
	}
}
