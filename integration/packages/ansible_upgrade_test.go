//go:build integration && slow

package packages

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/history"
)

// TestAnsibleUpgrade upgrades a cluster from the last release while a client uses it.
func TestAnsibleUpgrade(t *testing.T) {
	t.Parallel()
	released, _ := packagesOfCommit(t, history.Last(), releasedVersion)
	current, _ := currentPackages(t)
	c := newController(t, nodeNames...)
	c.useFencing(nodeNames...)
	c.buildClusterManually(released)
	c.vars["picket_package"] = current
	client := c.startProber()
	start := time.Now() // The virtual IP has now appeared on its first node.

	c.check(allNodes, "upgrade.yml")

	// An unhealthy cluster is not upgraded at all.
	c.nodes["node3"].mustRun("systemctl", "stop", "picket")
	c.playFailing("NODE_AWAY", "upgrade.yml", "-e", "picket_timeout=2")
	c.nodes["node3"].mustRun("systemctl", "start", "picket")
	c.assertVersions(releasedVersion, releasedVersion, releasedVersion)

	// The first failure ends the upgrade, even if all nodes are in one batch.
	writeFile(t, filepath.Join(c.dir, "truncated.deb"), readFile(t, current)[:100])
	c.hostVars["node2"]["picket_package"] = "truncated.deb"
	c.playFailing("node3 was not upgraded", c.withPlayKeyword("upgrade.yml", "serial: 3"), "-e", "picket_finalize=true")
	c.assertVersions(currentVersion, releasedVersion, releasedVersion)
	delete(c.hostVars["node2"], "picket_package")

	c.playChanging("node1", "upgrade.yml", "--limit", "node1", "-e", "picket_package="+released, "-e", "picket_allow_downgrade=true")
	c.assertVersions(releasedVersion, releasedVersion, releasedVersion)

	// On node3, the new package is already installed, but as if its reload had been refused.
	writeFile(t, filepath.Join(c.packages, "current.deb"), readFile(t, current))
	c.nodes["node3"].mustRun("unshare", "--mount", "sh", "-c", "mount -t tmpfs tmpfs /run && dpkg -i /packages/current.deb")
	c.assertVersions(releasedVersion, releasedVersion, releasedVersion)

	c.playChanging(allNodes, "upgrade.yml")
	c.assertVersions(currentVersion, currentVersion, currentVersion)
	if c.status("node1").Upgrade == nil {
		t.Fatal("the upgrade was finalized without picket_finalize")
	}

	c.vars["picket_finalize"] = true
	c.check("node3", "upgrade.yml")
	c.playChanging("node3", "upgrade.yml")
	if upgrade := c.status("node1").Upgrade; upgrade != nil {
		t.Fatalf("the upgrade was not finalized: %+v", upgrade)
	}
	c.playChanging("", "upgrade.yml")
	// The role takes over a cluster that it did not build.
	c.playChanging("", "site.yml")

	client.stop()
	requests, outages := client.outages()
	t.Logf("%d requests, %d outages", requests, len(outages))
	if moves := c.addresses.arrivalsSince(start); requests == 0 || len(outages) > 0 || len(moves) > 0 {
		t.Errorf("the upgrade disturbed the service: outages %v, moves of the virtual IP %v", outages, moves)
	}
	c.assertNoFencing()
}

// buildClusterManually installs a package and forms the cluster with join tokens.
func (c *controller) buildClusterManually(deb string) {
	writeFile(c.t, filepath.Join(c.packages, "picket.deb"), readFile(c.t, deb))
	writeFile(c.t, filepath.Join(c.packages, "cluster.yaml"), c.vars["picket_configuration"].(string))
	first := c.nodes[nodeNames[0]]
	for _, name := range nodeNames {
		n := c.nodes[name]
		n.mustRun("dpkg", "-i", "/packages/picket.deb")
		if n == first {
			n.mustRun("picket", "init", "--cluster", "demo")
		} else {
			n.mustRun("picket", "join", "192.168.60.11", "--token", tokenPattern.FindString(first.mustRun("picket", "token", "create")))
		}
		n.mustRun("sh", "-ec", `umask 077; for n in node1 node2 node3; do printf %s "$0" >/etc/picket/$n.bmc; done`, bmcPassword)
	}
	first.mustRun("picket", "apply", "/packages/cluster.yaml")
}

// assertVersions checks the version that the daemon of each node runs.
func (c *controller) assertVersions(versions ...string) {
	c.t.Helper()
	for i, name := range nodeNames {
		if got := c.status(name).Version; got != versions[i] {
			c.t.Fatalf("%s runs version %s, want %s", name, got, versions[i])
		}
	}
}
