//go:build integration && slow

package packages

import (
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/wait"
)

const allNodes = "node1 node2 node3"

// TestAnsibleThreeNodes runs the example inventory on three clean machines, changes their settings and the cluster
// configuration, and reinstalls one of them.
func TestAnsibleThreeNodes(t *testing.T) {
	t.Parallel()
	deb, _ := currentPackages(t)
	c := newController(t, nodeNames...)
	c.vars["picket_package"] = deb

	c.check(allNodes, "site.yml")
	// With one fork, no host may wait for the cluster before the others have started.
	c.playChanging(allNodes, "site.yml", "--forks", "1", "--diff", "-vvv")
	c.awaitServer("")
	c.assertOneCluster(nodeNames...)
	c.playChanging("", "site.yml")
	c.check("", "site.yml")

	c.testNodeSettings()
	c.testConfigurationChange()
	c.testReinstallation()
	for name, n := range c.nodes {
		if journal := n.mustRun("journalctl", "--no-pager", "--all"); strings.Contains(journal, c.secret) || strings.Contains(journal, bmcPassword) {
			t.Errorf("the journal of %s contains a secret", name)
		}
	}
}

func (c *controller) testNodeSettings() {
	node2 := c.nodes["node2"]
	want := node2.mustRun("grep", "-v", "^realtime:", "/etc/picket/node.yaml")
	c.hostVars["node2"]["picket_node_settings"] = variables{"metrics": "127.0.0.1:6941", "realtime": false}
	c.check("node2", "site.yml", "--limit", "node2")
	c.playChanging("node2", "site.yml", "--limit", "node2")
	node2.awaitOutput("picket_", "curl -s http://127.0.0.1:6941/metrics")
	c.playChanging("", "site.yml", "--limit", "node2")

	valid := node2.mustRun("cat", "/etc/picket/node.yaml")
	c.hostVars["node2"]["picket_node_settings"] = variables{"log_level": "loud"}
	c.playFailing("loud", "site.yml", "--limit", "node2")
	if got := node2.mustRun("cat", "/etc/picket/node.yaml"); got != valid {
		c.t.Fatalf("the refused settings remain in the node configuration:\n%s", got)
	}

	c.hostVars["node2"]["picket_node_settings"] = variables{"metrics": nil, "realtime": nil}
	c.playChanging("node2", "site.yml", "--limit", "node2")
	if got := node2.mustRun("cat", "/etc/picket/node.yaml"); got != want {
		c.t.Fatalf("node configuration after removing the settings:\n%s\nwant:\n%s", got, want)
	}
}

func (c *controller) testConfigurationChange() {
	c.useFencing(nodeNames...)
	c.vars["picket_confirm"], c.vars["picket_confirm_delay"] = 300, 1
	c.vars["picket_ignored_warnings"] = []string{"DISK_FULL", "LINK_MTU"}
	c.check(allNodes, "site.yml")
	c.playChanging(allNodes, "site.yml", "--diff")
	c.playChanging("", "site.yml")
	confirmed := c.vars["picket_configuration"].(string)
	c.assertConfiguration(confirmed)

	c.vars["picket_configuration"] = strings.Replace(confirmed, "resources", "resuorces", 1)
	c.playFailing("resuorces", "site.yml", "--limit", "node1", "--check")
	c.playFailing("resuorces", "site.yml", "--limit", "node1")
	c.assertConfiguration(confirmed)

	// A valid configuration whose new group cannot start is never confirmed, so the cluster rolls it back.
	for _, n := range c.nodes {
		n.mustRun("sh", "-ec", `printf '[Service]\nType=oneshot\nExecStart=/bin/false\n' >/etc/systemd/system/broken.service; systemctl daemon-reload`)
	}
	c.vars["picket_configuration"] = confirmed + "  broken:\n    nodes: [node1]\n    resources:\n      - systemd: broken.service\n"
	c.playFailing("rolled back", "site.yml", "--limit", "node1", "-e", "picket_confirm=30", "-e", "picket_timeout=5")
	wait.Until(c.t, 2*time.Minute, "the configuration is rolled back", func() bool { return len(c.status("node1").Groups) == 1 })
	c.assertConfiguration(confirmed)
	c.vars["picket_configuration"] = confirmed
}

func (c *controller) assertConfiguration(want string) {
	c.t.Helper()
	got, err := c.nodes["node1"].client().Config(c.t.Context(), 0)
	if err != nil || strings.TrimSpace(got.Source) != strings.TrimSpace(want) {
		c.t.Fatalf("the active configuration is:\n%s\nwant:\n%s\nerror: %v", got.Source, want, err)
	}
}

// testReinstallation wipes the first seed, which must then rejoin the cluster instead of founding another.
func (c *controller) testReinstallation() {
	id := c.status("node2").ClusterID
	c.nodes["node1"].mustRun("systemctl", "stop", "picket")
	_ = c.nodes["node1"].PowerOff()
	c.eraseDisk("node1")
	c.prepareDisk("node1")
	c.boot("node1")
	c.playChanging("node1", "site.yml", "--limit", "node1")
	c.assertOneCluster(nodeNames...)
	if got := c.status("node1").ClusterID; got != id {
		c.t.Fatalf("node1 is in cluster %s, want %s", got, id)
	}
}

// TestAnsibleWitnessNode builds a cluster of two nodes and a witness node, one batch at a time and from the repository,
// and then adds a node. The witness uses dnf.
func TestAnsibleWitnessNode(t *testing.T) {
	t.Parallel()
	c := newController(t, "node1", "node2", "node3", "node4")
	c.useFencing("node1", "node2")
	c.vars["picket_repository_url"], c.vars["picket_repository_key"] = repositoryURL, c.publishRepository()
	c.vars["picket_package"], c.vars["picket_seed_hosts"] = "", nodeNames
	c.hostVars["node2"]["picket_version"] = currentVersion
	c.hostVars["node1"]["picket_node_settings"] = variables{"metrics": "127.0.0.1:6941"}
	c.hostVars["node2"]["picket_links"] = []variables{{"interface": "eth0", "address": "192.168.60.12"}}
	c.hostVars["node3"]["picket_role"], c.hostVars["node3"]["picket_package_manager"] = "witness", "dnf"

	serial := c.withPlayKeyword("site.yml", "serial: 1")
	c.check(allNodes, serial, "--limit", "!node4")
	c.playChanging(allNodes, serial, "--limit", "!node4")
	c.assertOneCluster(nodeNames...)
	c.nodes["node1"].awaitOutput("picket_", "curl -s http://127.0.0.1:6941/metrics")
	c.nodes["node3"].awaitOutput("role: witness", "cat /etc/picket/node.yaml")
	c.nodes["node3"].mustRun("rpm", "-q", "picket")
	c.playChanging("", serial, "--limit", "!node4")
	c.check("", "site.yml", "--limit", "!node4")
	c.playChanging("", "upgrade.yml", "--limit", "!node4")
	c.playChanging(allNodes, "reboot.yml", "--limit", "!node4")
	c.assertNoFencing()

	c.useFencing("node1", "node2", "node4")
	c.vars["text"], c.vars["picket_configuration"] = c.vars["picket_configuration"], "{{ text | from_yaml }}" // a mapping
	c.playChanging("node1 node2 node3 node4", "site.yml")
	c.assertOneCluster("node1", "node2", "node3", "node4")
	c.measureFailover()
}

// TestAnsibleWitnessServer builds a two-node cluster with a witness server. Its first run covers only one node.
func TestAnsibleWitnessServer(t *testing.T) {
	t.Parallel()
	deb, _ := currentPackages(t)
	c := newController(t, nodeNames...)
	c.useFencing("node1", "node2")
	c.vars["picket_package"], c.vars["picket_witness_server"] = deb, "node3"
	c.nodes["node3"].mustRun("ln", "-s", "pts/ptmx", "/dev/ptmx") // A real machine has this device, and PrivateDevices= requires it.

	c.check(allNodes, "site.yml")
	c.playChanging("node2", "site.yml", "--limit", "node2")
	c.play("site.yml")
	c.assertOneCluster("node1", "node2")
	c.playChanging("", "site.yml")
	c.check("", "site.yml")
	c.playChanging("node1 node2", "reboot.yml")
	c.assertNoFencing()
	c.measureFailover()
}
