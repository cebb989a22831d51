//go:build integration && slow

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// shopScript is a service that fails to start, fails to stop or hangs in its health check while the file
// locked, stuck or hang, respectively, exists in /etc/picket.
const shopScript = `#!/bin/sh
case $1 in
start) [ -e /etc/picket/locked ] && { echo "database is locked" >&2; exit 1; }; touch /run/shop ;;
stop) [ -e /etc/picket/stuck -a -e /run/shop ] && { echo "device is busy" >&2; exit 1; }; rm -f /run/shop ;;
status) while [ -e /etc/picket/hang ]; do sleep 1; done; [ -e /run/shop ] || exit 3 ;;
esac
`

const shopGroup = `  shop:
    nodes: [node1, node2, node3]
    stop_timeout: 10s
    resources: [{script: /etc/picket/scripts/shop}]
`

// incident describes a fault that an on-call operator is alerted to. node1 owns every group, and the status is
// read on node3, which keeps running.
type incident struct {
	name string
	// extraGroups is the number of groups in addition to web and shop.
	extraGroups int
	inject      func(*scenario)
	// service, cause and remedy are regular expressions for what the operator needs to read. An empty one means
	// that nothing is needed.
	service, cause, remedy string
}

// tryShell runs a shell command on node and ignores its exit code.
func (s *scenario) tryShell(node, line string) {
	s.Helper()
	_, err := s.Lab.Run(s.ctx, node, "sh", "-c", line)
	s.must(err)
}

func (s *scenario) crashShopService() { s.tryShell("node1", "rm /run/shop") }

func incidents() []incident {
	const (
		node1Down       = `node1 (became unreachable|is unreachable|is lost|was fenced|went down)|heartbeats of node1 stopped|no heartbeats arrive from node1`
		repairNode1     = `(?i)(repair|check|bring|power) node1`
		checkNode1Power = `power of node1`
		cable           = `check the cable`
	)
	return []incident{
		{"owner dies", 0, func(s *scenario) { s.must(s.Lab.SetPower(s.ctx, "node1", false)) }, `web`, node1Down, repairNode1},
		{"owner of 22 groups dies", 20, func(s *scenario) { s.must(s.Lab.SetPower(s.ctx, "node1", false)) }, `app-01|22 groups`, node1Down, repairNode1},
		{"owner and BMC die", 0, func(s *scenario) { s.must(s.Lab.UnplugPower(s.ctx, "node1")) }, `web.*DOWN`, node1Down, checkNode1Power},
		{"owner of 22 groups and BMC die", 20, func(s *scenario) { s.must(s.Lab.UnplugPower(s.ctx, "node1")) }, `DOWN`, node1Down, checkNode1Power},
		{"idle node dies", 0, func(s *scenario) { s.must(s.Lab.UnplugPower(s.ctx, "node2")) },
			"", `node2 (went down|is unreachable|is lost)|no heartbeats arrive from node2`, `check node2, including its power`},
		{"two nodes die", 0, func(s *scenario) {
			s.must(s.Lab.UnplugPower(s.ctx, "node1"))
			s.must(s.Lab.UnplugPower(s.ctx, "node2"))
		},
			`web.*not running`, `no (majority|quorum|leader)`, `(?i)bring|power`},
		{"daemon is killed", 0, func(s *scenario) { s.must(s.Lab.Kill(s.ctx, "node1")) }, `web`, `not running on node1|daemon on node1 stopped|node1 (went down|became|was)`, ""},
		{"daemon hangs", 0, func(s *scenario) { s.must(s.Lab.PauseDaemon(s.ctx, "node1")) }, `web`, node1Down, ""},
		{"daemon is stopped", 0, func(s *scenario) { s.must(s.Lab.StopDaemon(s.ctx, "node2")) }, "", `node2 left`, `start picket on node2`},
		{"owner is cut off", 0, func(s *scenario) { s.isolate("node1", netlab.Both) }, `web`, node1Down, repairNode1},
		{"heartbeat cable", 0, func(s *scenario) { s.cutLinks("node2", netlab.Both, netlab.LinkHeartbeat) }, "", `eth1`, cable},
		{"cable comes and goes", 0, func(s *scenario) {
			for range 5 {
				s.cutLinks("node2", netlab.Both, netlab.LinkHeartbeat)
				s.sleep(3 * time.Second)
				s.must(s.Lab.Heal(s.ctx, "", ""))
				s.sleep(2 * time.Second)
			}
			s.cutLinks("node2", netlab.Both, netlab.LinkHeartbeat)
		}, "", `eth1`, cable},
		{"owner loses its carrier", 0, func(s *scenario) { s.must(s.Lab.CutCarrier(s.ctx, "node1", netlab.LinkPublic)) }, "", `no carrier`, cable},
		{"BMC cable", 0, func(s *scenario) { s.cutLinks("node1", netlab.Both, netlab.LinkBMC) }, "", `fence device`, `fence test node1`},
		{"management cable", 0, func(s *scenario) { s.cutLinks("node2", netlab.Both, netlab.LinkMgmt) }, "", `does not answer`, `fence test`},
		{"service crashes", 0, (*scenario).crashShopService, `shop`, `status 3`, ""},
		{"service starts only elsewhere", 0, func(s *scenario) { s.tryShell("node1", "touch /etc/picket/locked"); s.crashShopService() }, `shop`, `status 3|locked`, ""},
		{"service starts nowhere", 0, func(s *scenario) { s.setFileOnAllNodes("locked", "x"); s.crashShopService() },
			`shop is DOWN`, `database is locked`, `picket group start shop`},
		{"service does not stop", 0, func(s *scenario) {
			s.tryShell("node1", "touch /etc/picket/stuck")
			_, err := s.PicketQuiet(s.ctx, "node3", "group", "move", "shop", "--to", "node2")
			s.must(err)
		}, `shop`, `not be stopped|failed to stop`, ""},
		{"check hangs", 0, func(s *scenario) { s.tryShell("node1", "touch /etc/picket/hang") }, `shop`, `not be stopped|timed out`, ""},
	}
}

// TestOneAlertPerFault injects twenty faults, each into its own cluster. It checks that each produces one alert
// mail, and that the start of the mail and of the status name the service and the cause. With -v, it also
// prints how many characters an operator must read to learn the remedy. Set PICKET_SHOTS=DIR to save the mails
// and the status output.
func TestOneAlertPerFault(t *testing.T) {
	t.Parallel()
	for _, x := range incidents() {
		t.Run(x.name, func(t *testing.T) {
			tc := newCluster(t)
			inbox := tc.startAlertReceiver()
			tc.runScenario("night", func(s *scenario) { s.testIncident(inbox, x) })
		})
	}
}

// alertQuietPeriod is longer than any pause between two messages about the same cause. Alerts are batched for
// 20 s.
const alertQuietPeriod = 45 * time.Second

func (s *scenario) testIncident(inbox *alertInbox, x incident) {
	extraGroups := ""
	for i := range x.extraGroups {
		extraGroups += fmt.Sprintf("  app-%02d: {nodes: [node1, node2, node3], resources: [{ip: 192.168.60.%d/24, interface: eth0}]}\n", i+1, 101+i)
	}
	s.setFileOnAllNodes("scripts/shop", shopScript)
	s.applyConfig(clusterFile(s.Nodes, "", shopGroup+extraGroups) + "alerts: [{mail: {to: ann@example.org, from: picket@example.org, server: 192.168.60.250}}]\n")
	s.awaitStatus("every group runs on node1", func(st cluster.Status) bool {
		return len(st.Groups) == 2+x.extraGroups && st.State == "ok" && st.Group("shop").State == "running" && st.Group("shop").Owner == "node1"
	})
	defer func() {
		for _, name := range []string{"locked", "stuck", "hang"} {
			s.setFileOnAllNodes(name, "")
		}
	}()
	x.inject(s)
	s.must(cluster.PollUntil(s.ctx, 3*time.Minute, func() (string, error) {
		return map[bool]string{true: "no mail came"}[len(inbox.receivedVia("mail")) == 0], nil
	}))
	out, err := s.PicketQuiet(s.ctx, "node3", "status")
	s.must(err)
	shown := map[string]string{"status": out.Stdout}
	s.sleep(alertQuietPeriod)
	var alarms []string
	for _, p := range inbox.receivedVia("mail") {
		shown["mail"] += p.Title + "\n" + p.Text + "\n"
		if !strings.Contains(p.Title, "RESOLVED: ") {
			alarms = append(alarms, p.Title)
		}
	}
	s.saveOutputs(x.name, shown)
	if strings.Contains(out.Stdout, "FENCING  0/2") && !regexp.MustCompile(`FENCING .* ipmi-1 [A-Z]`).MatchString(out.Stdout) {
		s.Errorf("a BMC that does not answer is shown as well:\n%s", out.Stdout)
	}
	if len(alarms) != 1 {
		s.Errorf("%d alarms for one cause: %q", len(alarms), alarms)
	}
	inStatus, inMail := x.readingEffort(shown["status"]), x.readingEffort(shown["mail"])
	s.Logf("figures: %-30s %d alarms; service and cause, remedy: status %v, mail %v", x.name, len(alarms), inStatus, inMail)
	const phone, screen = 100, 500
	if inMail[0] > phone || inMail[1] > screen || inStatus[1] > screen {
		s.Errorf("it has to be searched for:\n%s\n%s", shown["status"], shown["mail"])
	}
}

// notMentioned is the count that readingEffort returns for something that the text lacks.
const notMentioned = 9999

// readingEffort returns how many characters of text an operator must read to learn the service and the cause,
// and how many to learn the remedy as well.
func (x incident) readingEffort(text string) (n [2]int) {
	text = strings.Join(strings.Fields(text), " ")
	end := func(pattern string) int {
		if at := regexp.MustCompile(strings.ReplaceAll(pattern, ".*", ".*?")).FindStringIndex(text); at != nil {
			return at[1]
		}
		return notMentioned
	}
	n[0] = max(end(x.service), end(x.cause))
	n[1] = max(n[0], end(x.remedy))
	return n
}

// saveOutputs writes the texts in shown, the current status and the events to the directory in PICKET_SHOTS, if
// that is set.
func (s *scenario) saveOutputs(name string, shown map[string]string) {
	dir := os.Getenv("PICKET_SHOTS")
	if dir == "" {
		return
	}
	for file, args := range map[string][]string{"json": {"status", "--json"}, "later": {"status"}, "events": {"events", "--since", "5m"}} {
		out, err := s.PicketQuiet(s.ctx, "node3", args...)
		s.must(err)
		shown[file] = out.Stdout
	}
	s.must(os.MkdirAll(dir, 0o755))
	for file, text := range shown {
		s.must(os.WriteFile(filepath.Join(dir, strings.ReplaceAll(name, " ", "-")+"."+file), []byte(text), 0o644))
	}
}

// TestPowerFailureIsReported checks that after all nodes have lost power, each reports an outage that covers
// the time without power.
func TestPowerFailureIsReported(t *testing.T) {
	tc := newCluster(t)
	tc.runScenario("blackout", func(s *scenario) {
		for _, n := range s.Nodes {
			s.must(s.Lab.UnplugPower(s.ctx, n))
		}
		const blackout = 8 * time.Second
		s.sleep(blackout)
		for _, n := range s.Nodes {
			s.must(s.Lab.PlugPower(s.ctx, n))
		}
		s.awaitHealthy()
		for _, n := range s.Nodes {
			s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) {
				var st struct {
					Lately []struct {
						Group  string
						MostMS int64 `json:"most_ms"`
					}
				}
				text := s.runPicket(n, "status", "--json")
				if err := json.Unmarshal([]byte(text), &st); err != nil {
					return "", err
				}
				for _, h := range st.Lately {
					if h.Group == cluster.WebGroup && h.MostMS >= blackout.Milliseconds() {
						return "", nil
					}
				}
				return fmt.Sprintf("%s tells %+v", n, st.Lately), nil
			}))
		}
		s.Log(s.runPicket(s.Nodes[0], "status"))
	})
}
