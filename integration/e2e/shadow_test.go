//go:build integration && slow

package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// keepalivedFile is a format string for a keepalived configuration that gives the virtual IP to the node with
// the highest priority. Three missed advertisements at intervals of 0.3 s make a failure timeout of about one
// second.
const keepalivedFile = `vrrp_instance web {
	state BACKUP
	version 3
	interface eth0
	virtual_router_id 51
	priority %d
	advert_int 0.3
	virtual_ipaddress {
		%s/24 dev eth0
	}
}
`

// startKeepalived starts keepalived on node with the given priority.
func startKeepalived(ctx context.Context, c *cluster.Cluster, node string, priority int) error {
	file := filepath.Join(c.Lab.Dir(), "nodes", node, "etc", "keepalived.conf")
	if err := os.WriteFile(file, fmt.Appendf(nil, keepalivedFile, priority, cluster.VIP), 0o644); err != nil {
		return err
	}
	out, err := c.Lab.Run(ctx, node, "keepalived", "--vrrp", "-f", "/etc/picket/keepalived.conf", "-p", "/run/ka.pid", "-r", "/run/ka-vrrp.pid")
	if err == nil && out.Code != 0 {
		err = fmt.Errorf("keepalived on %s: exit code %d: %s%s", node, out.Code, out.Stdout, out.Stderr)
	}
	return err
}

// shadowReport holds the parts of "picket shadow --json" that the tests check.
type shadowReport struct {
	Decisions, Differences int
	Groups                 []struct {
		On     []string
		Picket string
	}
	Records []struct {
		Kind, Node, Other, Picket, Why string
		Same                           bool
		OtherDownMS                    int64 `json:"other_down_ms"`
	}
}

// awaitShadowReport polls "picket shadow" on node until the report satisfies ok, and returns that report.
func (s *scenario) awaitShadowReport(node, what string, ok func(shadowReport) bool) shadowReport {
	s.Helper()
	var report shadowReport
	s.must(cluster.PollUntil(s.ctx, actionTimeout, func() (string, error) {
		out, err := s.PicketChecked(s.ctx, node, "shadow", "--json")
		if err != nil {
			return "", err
		}
		report = shadowReport{}
		if err := json.Unmarshal([]byte(out.Stdout), &report); err != nil || ok(report) {
			return "", err
		}
		return what + ": " + strings.Join(strings.Fields(out.Stdout), " "), nil
	}))
	return report
}

// machineState returns a dump of everything on node in which picket could leave a trace: addresses, routes,
// network settings, mounts and processes.
func (s *scenario) machineState(node string) string {
	s.Helper()
	out := s.runOn(node, "sh", "-c", "ip -o addr | sed 's/valid_lft.*//'; ip route; cat /proc/mounts; "+
		"grep -r . /proc/sys/net/ipv4/conf/eth0 /proc/sys/net/ipv4/conf/all 2>/dev/null")
	list, err := s.Lab.Processes(s.ctx, node)
	s.must(err)
	var procs []string
	for _, p := range list {
		if !slices.Contains(procs, p.Command) && p.State != "Z" {
			procs = append(procs, p.Command)
		}
	}
	slices.Sort(procs)
	return out + strings.Join(procs, "\n")
}

// TestShadow runs picket in shadow mode while keepalived manages the virtual IP. It checks that picket reports
// what it would have done and follows keepalived, without changing any address, setting, process or power
// state.
func TestShadow(t *testing.T) {
	if _, err := exec.LookPath("keepalived"); err != nil {
		t.Skip("needs keepalived (apt-get install keepalived): ", err)
	}
	tc := newCluster(t, func(o *cluster.Options) {
		o.Shadow, o.Lab.Witness = true, "node3"
		o.BeforeApply = func(ctx context.Context, c *cluster.Cluster) error {
			if err := startKeepalived(ctx, c, "node1", 150); err != nil {
				return err
			}
			return c.AwaitEchoReplies(ctx, actionTimeout)
		}
	})
	tc.runStep("started", func(s *scenario) {
		s.must(startKeepalived(s.ctx, s.Cluster, "node2", 100))
		s.awaitShadowReport("node3", "both have it on node1", func(report shadowReport) bool {
			return len(report.Groups) == 1 && slices.Equal(report.Groups[0].On, []string{"node1"}) && report.Groups[0].Picket == "node1"
		})
		if out := s.runPicket("node2", "status"); !strings.Contains(out, "picket is in shadow mode and changes nothing") {
			s.Errorf("status does not say what it is:\n%s", out)
		}
	})
	tc.runStep("the master dies", func(s *scenario) {
		before := s.machineState("node2")
		s.must(s.Lab.SetPower(s.ctx, "node1", false))
		report := s.awaitShadowReport("node2", "both have moved it, and a fence would have been", func(report shadowReport) bool {
			return len(report.Records) >= 2 && report.Groups[0].Picket == "node2" && slices.Equal(report.Groups[0].On, []string{"node2"})
		})
		for _, r := range report.Records {
			switch {
			case r.Kind == "move" && r.Same && r.Other == "moved it from node1 to node2" && r.OtherDownMS > 0:
			case r.Kind == "fence" && r.Same && r.Node == "node1" && strings.Contains(r.Picket, "would have succeeded"):
			default:
				s.Errorf("a record says %+v", r)
			}
		}
		address := func(l string) bool { return strings.Contains(l, cluster.VIP+"/24") }
		after := slices.DeleteFunc(strings.Split(s.machineState("node2"), "\n"), address)
		if was := strings.Split(before, "\n"); !slices.Equal(was, after) {
			s.Errorf("something else has changed on node2:\n%s\nand was\n%s", strings.Join(after, "\n"), before)
		}
	})
	tc.runStep("two have it", func(s *scenario) {
		s.must(s.Lab.SetPower(s.ctx, "node1", true))
		s.awaitStatus("node1 is back", func(st cluster.Status) bool { return st.State == "ok" })
		s.runOn("node1", "ip", "addr", "add", cluster.VIP+"/24", "dev", "eth0")
		s.awaitStatus("it is said", func(st cluster.Status) bool { return hasCondition(st, "SHADOW_TWICE") })
		s.runOn("node1", "ip", "addr", "del", cluster.VIP+"/24", "dev", "eth0")
		s.awaitStatus("it is over", func(st cluster.Status) bool { return !hasCondition(st, "SHADOW_TWICE") })
	})
	tc.runStep("a fence on paper", func(s *scenario) {
		s.runPicket("node3", "node", "fence", "node1")
		s.awaitStatus("node1 is back as after a reboot", func(st cluster.Status) bool {
			return st.State == "ok" && strings.Contains(s.eventLog(), "node1 would have been reset")
		})
	})
	tc.runStep("it is taken elsewhere", func(s *scenario) {
		s.must(startKeepalived(s.ctx, s.Cluster, "node1", 150))
		report := s.awaitShadowReport("node3", "a difference, and picket has followed", func(report shadowReport) bool {
			return report.Differences == 2 && report.Groups[0].Picket == "node1" && slices.Equal(report.Groups[0].On, []string{"node1"})
		})
		if r := report.Records[len(report.Records)-1]; r.Other != "moved it from node2 to node1" || r.Why == "" ||
			r.Picket != "would have left it on node2" {
			s.Errorf("the difference is %+v", r)
		}
	})
	if sent, err := tc.PowerCommands(t.Context(), 0); err != nil || len(sent) > 0 {
		t.Errorf("power commands = %+v, %v; want none", sent, err)
	}
}

// TestShadowOfPromoted runs picket in shadow mode while the test promotes an agent and moves the virtual IP. It
// checks that picket detects the primary, would have failed over to the same node, follows the primary back,
// and promotes nothing.
func TestShadowOfPromoted(t *testing.T) {
	if _, err := os.Stat("/usr/lib/ocf/resource.d/heartbeat/Stateful"); err != nil {
		t.Skip("needs resource-agents: ", err)
	}
	const (
		promote = "echo master >/run/role; ip addr add " + cluster.VIP + "/24 dev eth0"
		demote  = "echo slave >/run/role; ip addr del " + cluster.VIP + "/24 dev eth0; true"
	)
	tc := newCluster(t, func(o *cluster.Options) {
		o.Shadow, o.Lab.Witness = true, "node3"
		o.File = strings.Replace(clusterFile([]string{"node1", "node2", "node3"}, "node3", ""), "    resources:\n",
			"    resources:\n      - {ocf: heartbeat:Stateful, promote: true, monitor: 1s, params: {state: /run/role}}\n", 1)
		o.BeforeApply = func(ctx context.Context, c *cluster.Cluster) error {
			_, err := c.Lab.Run(ctx, "node1", "sh", "-c", promote)
			_, err2 := c.Lab.Run(ctx, "node2", "sh", "-c", demote)
			return errors.Join(err, err2, c.AwaitEchoReplies(ctx, actionTimeout))
		}
	})
	awaitBothOn := func(s *scenario, node string) shadowReport {
		return s.awaitShadowReport("node3", "both have it on "+node, func(report shadowReport) bool {
			return len(report.Groups) == 1 && slices.Equal(report.Groups[0].On, []string{node}) && report.Groups[0].Picket == node
		})
	}
	tc.runStep("the primary dies", func(s *scenario) {
		awaitBothOn(s, "node1")
		s.awaitStatus("node2 could take over", func(st cluster.Status) bool {
			return !hasCondition(st, "COPY_BEHIND") && !hasCondition(st, "COPY_FIRST")
		})
		s.must(s.Lab.SetPower(s.ctx, "node1", false))
		s.awaitShadowReport("node3", "picket has decided for node2", func(report shadowReport) bool { return len(report.Groups) == 1 && report.Groups[0].Picket == "node2" })
		if role := s.runOn("node2", "cat", "/run/role"); strings.TrimSpace(role) != "slave" {
			s.Errorf("the copy of node2 is %q", role)
		}
		s.runOn("node2", "sh", "-c", promote)
		awaitBothOn(s, "node2")
	})
	tc.runStep("it is promoted elsewhere", func(s *scenario) {
		s.must(s.Lab.SetPower(s.ctx, "node1", true))
		s.runOn("node2", "sh", "-c", demote)
		s.runOn("node1", "sh", "-c", promote)
		awaitBothOn(s, "node1")
		if role := s.runOn("node1", "cat", "/run/role"); strings.TrimSpace(role) != "master" {
			s.Errorf("the copy of node1 is %q", role)
		}
	})
}
