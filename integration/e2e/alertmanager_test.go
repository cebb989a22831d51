//go:build integration && slow

package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/freeport"
	"github.com/picket-ha/picket/integration/netlab/cluster"
	"github.com/picket-ha/picket/integration/pager"
	"github.com/picket-ha/picket/integration/smtptest"
)

// fastMonitoringFiles selects the shipped Prometheus and Alertmanager configurations, with durations shortened
// enough for a test. The durations keep their relative order, and the shortest wait of an alert remains longer
// than a failover. The tests in packaging/monitoring use the real durations.
var fastMonitoringFiles = pager.Files{Dir: "../../packaging/monitoring", FindPort: freeport.Find, Durations: map[string]string{
	"15s": "1s", "30s": "2s", "45s": "8s", "1m": "10s", "2m": "15s", "4m": "18s", "5m": "20s", "6m": "24s",
	"10m": "26s", "15m": "28s", "30m": "30s", "for: 1h": "for: 34s",
}}

// allRulesDue is the time after which every rule in fastMonitoringFiles has had the chance to fire and send its
// mail.
const allRulesDue = 45 * time.Second

// pagerInbox receives the mails that Alertmanager sends about a cluster.
type pagerInbox struct {
	smtp smtptest.Server
	// number of mails already checked
	consumed int
}

// startMonitoring starts Prometheus and Alertmanager outside the lab. Prometheus scrapes the output of "picket
// metrics" on each node.
func (tc *testCluster) startMonitoring() *pagerInbox {
	var nodes []string
	for _, n := range tc.Nodes {
		s := httptest.NewServer(http.HandlerFunc(func(to http.ResponseWriter, r *http.Request) {
			out, err := tc.PicketQuiet(r.Context(), n, "metrics")
			if err != nil || out.Code != 0 {
				http.Error(to, "no daemon", http.StatusBadGateway)
				return
			}
			to.Header().Set("Content-Type", "text/plain; version=0.0.4")
			fmt.Fprint(to, out.Stdout)
		}))
		tc.t.Cleanup(s.Close)
		nodes = append(nodes, s.Listener.Addr().String())
	}
	p := &pagerInbox{}
	pager.StartPrometheus(tc.t, fastMonitoringFiles, nodes, pager.StartAlertmanager(tc.t, fastMonitoringFiles, p.smtp.Serve))
	return p
}

// expectMails waits until len(want) new mails have arrived and at least the duration watch has passed. It
// checks that their subjects match the patterns in want, in any order, and that no other mail arrived.
func (p *pagerInbox) expectMails(s *scenario, watch time.Duration, want ...string) {
	s.Helper()
	end := time.Now().Add(watch)
	err := cluster.PollUntil(s.ctx, watch+settleTimeout, func() (string, error) {
		if len(p.smtp.Messages()) < p.consumed+len(want) || time.Now().Before(end) {
			return "mail", nil
		}
		return "", nil
	})
	got := pager.Subjects(p.smtp.Messages())[p.consumed:]
	p.consumed += len(got)
	if len(got) > 0 {
		s.Logf("mail: %q", got)
	}
	matches := func(pattern, mail string) bool { ok, _ := path.Match(pattern, mail); return ok }
	slices.Sort(got)
	if slices.Sort(want); err != nil || !slices.EqualFunc(want, got, matches) {
		s.Errorf("want %q (%v)", want, err)
	}
}

// healAndExpectResolved heals all faults and checks that each of the subjects is reported as resolved, and that
// no other mail arrives.
func (p *pagerInbox) healAndExpectResolved(s *scenario, subjects ...string) {
	s.Helper()
	s.healFaults()
	var want []string
	for _, m := range subjects {
		want = append(want, strings.Replace(m, ": ", ": Resolved: ", 1))
	}
	p.expectMails(s, 0, want...)
}

func nodeDownSubject(node string) string { return "admins: " + node + " of cluster prod is down" }

func newMonitoredCluster(t *testing.T, options ...func(*cluster.Options)) *testCluster {
	pager.SkipUnlessInstalled(t, "prometheus", "prometheus-alertmanager")
	return newCluster(t, options...)
}

// fragileScript is a service that fails while /etc/picket/broken exists.
const fragileScript = `#!/bin/sh
case $1 in
start) [ ! -e /etc/picket/broken ] && touch /run/fragile ;;
stop) rm -f /run/fragile ;;
*) [ -e /run/fragile ] && [ ! -e /etc/picket/broken ] || exit 3 ;;
esac
`

// TestAlertmanagerMails checks that Alertmanager sends one mail for each cause, and another when it is
// resolved.
func TestAlertmanagerMails(t *testing.T) {
	tc := newMonitoredCluster(t)
	p := tc.startMonitoring()
	tc.runScenario("a node dies with its BMC", func(s *scenario) {
		s.applyConfig(manyGroupsFile(s.Nodes, 20))
		held := 0
		s.awaitStatus("20 groups run", func(st cluster.Status) bool {
			held = 0
			for _, g := range st.Groups {
				if g.Owner == s.owner {
					held++
				}
			}
			return len(st.Groups) == 20 && s.HealthProblems(st) == ""
		})
		s.must(s.Lab.UnplugPower(s.ctx, s.owner))
		subject := fmt.Sprintf("oncall: %s of cluster prod is down, and %d services cannot fail over", s.owner, held)
		p.expectMails(s, allRulesDue, subject)
		p.healAndExpectResolved(s, subject)
	})
	tc.runScenario("the leader dies, and then a service fails by itself", func(s *scenario) {
		s.setFileOnAllNodes("scripts/fragile", fragileScript)
		s.applyConfig(clusterFile(s.Nodes, "", "") + strings.ReplaceAll(appGroup, "scripts/app", "scripts/fragile"))
		dead := s.awaitStatus("app runs", func(st cluster.Status) bool { return len(st.Groups) == 2 && s.HealthProblems(st) == "" }).Leader
		s.must(s.Lab.SetPower(s.ctx, dead, false))
		p.expectMails(s, allRulesDue, nodeDownSubject(dead))
		s.setFileOnAllNodes("broken", "yes")
		const app = "oncall: app is down or not responding in cluster prod"
		p.expectMails(s, 0, app)
		s.setFileOnAllNodes("broken", "")
		s.runPicket(s.awaitStatus("somebody leads", cluster.Status.IsCurrent).Leader, "group", "cleanup", "app")
		p.healAndExpectResolved(s, nodeDownSubject(dead), app)
	})
	tc.runScenario("two nodes die", func(s *scenario) {
		dead := s.otherMembers()
		for _, n := range dead {
			s.must(s.Lab.UnplugPower(s.ctx, n))
		}
		const rest = "o leader in cluster prod, failover and fencing are unavailable"
		p.expectMails(s, allRulesDue, "oncall: "+strings.Join(dead, ", ")+" down: n"+rest)
		s.healFaults()
		s.awaitHealthy()
		// The nodes respond shortly before they elect a leader, so the subject varies.
		p.expectMails(s, 25*time.Second, "oncall: Resolved: *"+rest)
	})
}

// TestAlertmanagerMailsInUpgrade checks that an upgrade from the latest release and a downgrade to it cause no
// mail. Faults before the upgrade is finalized must still cause mail, and so must repeated losses of the
// leader.
func TestAlertmanagerMailsInUpgrade(t *testing.T) {
	old := lastRelease(t).program
	tc := newMonitoredCluster(t, func(o *cluster.Options) { o.Lab.Picket = old })
	p := tc.startMonitoring()
	// The worst order is to replace the current leader each time.
	replaceLeaderFirst := func(s *scenario, replace func(node string)) {
		for left := slices.Clone(s.Nodes); len(left) > 0; {
			i := max(slices.Index(left, s.awaitStatus("somebody leads", cluster.Status.IsCurrent).Leader), 0)
			replace(left[i])
			p.expectMails(s, 2*time.Second) // Give Prometheus time to see every leader.
			left = slices.Delete(left, i, i+1)
		}
	}
	tc.runScenario("there by reload, back by restart, there by standby and reboot", func(s *scenario) {
		s.installProgram(suite.binary, "picket")
		replaceLeaderFirst(s, s.replaceByReload)
		s.installProgram(old, "picket")
		replaceLeaderFirst(s, s.replaceByRestart)
		s.installProgram(suite.binary, "picket")
		replaceLeaderFirst(s, func(n string) {
			s.runPicket(n, "node", "standby", n)
			s.replaceByReboot(n)
			s.runPicket(n, "node", "online", n)
		})
		p.expectMails(s, allRulesDue)
	})
	tc.runScenario("the owner dies, and its service moves", func(s *scenario) {
		s.must(s.Lab.SetPower(s.ctx, s.owner, false))
		p.expectMails(s, allRulesDue, nodeDownSubject(s.owner))
		p.healAndExpectResolved(s, nodeDownSubject(s.owner))
	})
	tc.runScenario("the only node of a service dies", func(s *scenario) {
		s.applyConfig(clusterFile(s.Nodes, "", "") + "  one: {nodes: [node3], resources: [{ip: 192.168.60.210/24, interface: eth0}]}\n")
		s.awaitStatus("it runs", func(st cluster.Status) bool { return st.Group("one").State == "running" })
		s.must(s.Lab.SetPower(s.ctx, "node3", false))
		const subject = "oncall: node3 of cluster prod is down, and 1 service cannot fail over"
		p.expectMails(s, allRulesDue, subject)
		p.healAndExpectResolved(s, subject)
	})
	tc.runScenario("the leader is lost four times", func(s *scenario) {
		for range 4 {
			lead := s.awaitHealthy().Leader
			s.must(s.Lab.PauseDaemon(s.ctx, lead))
			s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) {
				st, err := s.StatusFromNode(s.ctx, s.Nodes[(s.NodeIndex(lead)+1)%len(s.Nodes)])
				if err != nil || st.Leader == "" || st.Leader == lead {
					return "another leader", nil
				}
				return "", nil
			}))
			s.healFaults()
		}
		p.expectMails(s, 0, "admins: Cluster prod has changed its leader repeatedly in the last hour")
	})
}
