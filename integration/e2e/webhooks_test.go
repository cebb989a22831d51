//go:build integration && slow

package e2e

import (
	"encoding/pem"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/hooksim"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

const (
	receiverURL = "https://192.168.60.250:8443"
	pageLink    = "https://picket.example.org/"
)

const webhooksConfig = `
alerts:
  - webhook: ` + receiverURL + hooksim.Picket + `
  - webhook: {url: "` + receiverURL + hooksim.PagerDuty + `", format: pagerduty, routing_key_file: /etc/picket/pagerduty.key}
    link: ` + pageLink + `
  - webhook: {url: "` + receiverURL + hooksim.Alertmanager + `", format: alertmanager}
  - webhook: {url_file: /etc/picket/slack.url, format: slack}
  - webhook: {url_file: /etc/picket/teams.url, format: teams}
  - webhook: {url_file: /etc/picket/ntfy.url, format: ntfy}
`

// TestWebhooks checks that a crashed node opens one incident, which the node's return resolves with the same
// key. Every receiver must accept its payload, and "picket alerts test" must leave no incident open.
func TestWebhooks(t *testing.T) {
	cert, err := receiverCertificate()
	if err != nil {
		t.Fatal(err)
	}
	trusted := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Certificate[0]}))
	tc := newCluster(t, func(o *cluster.Options) { o.Lab.Env = append(o.Lab.Env, "SSL_CERT_FILE=/etc/picket/receiver.pem") })
	inbox := tc.startAlertReceiver()
	for _, n := range tc.Nodes {
		for name, secret := range map[string]string{
			"pagerduty.key": hooksim.RoutingKey, "slack.url": receiverURL + hooksim.Slack, "teams.url": receiverURL + hooksim.Teams,
			"ntfy.url": receiverURL + hooksim.Ntfy, "receiver.pem": trusted,
		} {
			if err := os.WriteFile(filepath.Join(tc.Lab.Dir(), "nodes", n, "etc", name), []byte(secret+"\n"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := tc.Apply(t.Context(), clusterFile(tc.Nodes, "", "")+webhooksConfig); err != nil {
		t.Fatal(err)
	}
	pages := func(path string) []receivedAlert {
		return slices.DeleteFunc(inbox.receivedVia(path), func(p receivedAlert) bool { return !p.Told.OpensIncident })
	}
	tc.runScenario("apply-warns", func(s *scenario) {
		etc := filepath.Join(s.Lab.Dir(), "nodes", s.owner, "etc")
		s.must(os.WriteFile(filepath.Join(etc, "am.url"), []byte(receiverURL+hooksim.Alertmanager+"\n"), 0o600))
		file := clusterFile(s.Nodes, "", "") + "\nalerts:\n  - mail: ann@example.org\n  - webhook: {url_file: /etc/picket/am.url}\n"
		s.must(os.WriteFile(filepath.Join(etc, "next.yaml"), []byte(file), 0o644))
		out, err := s.PicketChecked(s.ctx, s.owner, "apply", "--dry-run", "/etc/picket/next.yaml")
		s.must(err)
		for _, want := range []string{"from: picket@example.org", "add 'format: alertmanager'", "am.url: no such file"} {
			if strings.Count(out.Stdout+out.Stderr, want) != 1 {
				s.Errorf("it does not say %q once: %+v", want, out)
			}
		}
	})
	tc.runScenario("owner-dies-and-returns", func(s *scenario) {
		incidentReceivers, before := []string{hooksim.Picket, hooksim.PagerDuty, hooksim.Alertmanager}, map[string]int{}
		for _, path := range incidentReceivers {
			before[path] = len(pages(path))
		}
		s.must(s.Lab.SetPower(s.ctx, s.owner, false))
		for _, path := range slices.Concat(incidentReceivers, []string{hooksim.Slack, hooksim.Teams, hooksim.Ntfy}) {
			s.awaitAlert(inbox, path, "of the death", func(p receivedAlert) bool { return strings.Contains(p.Told.Text, s.owner) })
		}
		s.healFaults()
		s.awaitHealthy()
		for _, path := range incidentReceivers {
			opened := pages(path)[before[path]:]
			if len(opened) == 0 || path != hooksim.Picket && len(opened) != 1 {
				s.Fatalf("%s began %d incidents: %+v", path, len(opened), opened)
			}
			for _, x := range opened {
				s.awaitAlert(inbox, path, "that closes "+x.Told.Key, func(p receivedAlert) bool { return p.Told.Key == x.Told.Key && !p.Told.Firing })
			}
			if all := pages(path)[before[path]:]; len(all) != len(opened) {
				s.Errorf("%s was paged by the return: %+v", path, all)
			}
		}
		if got := pages(hooksim.PagerDuty)[0].Told.Link; got != pageLink {
			s.Errorf("the link is %q", got)
		}
		if out := s.runPicket(s.owner, "alerts", "test"); strings.Count(out, ": sent") != 6*len(s.Nodes) {
			s.Errorf("%s", out)
		}
		for _, x := range pages(hooksim.PagerDuty) {
			s.awaitAlert(inbox, hooksim.PagerDuty, "that closes "+x.Told.Key, func(p receivedAlert) bool { return p.Told.Key == x.Told.Key && !p.Told.Firing })
		}
	})
}
