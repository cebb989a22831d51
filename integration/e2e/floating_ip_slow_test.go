//go:build integration && slow

package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/picket-ha/picket/integration/netlab"
	"github.com/picket-ha/picket/integration/netlab/cluster"
)

// floatingIP is the address in examples/floating-ip/cluster.yaml.
const floatingIP = "172.16.0.200"

// daemonWithOwnAgents starts the daemon on a node whose /usr, which is read-only in the lab, also shows the fence agent
// /etc/picket/fence_aws_cli and the OCF providers in /etc/picket/ocf.
const daemonWithOwnAgents = `set -e
if [ ! -d /run/sbin ]; then
	mkdir -p /run/sbin /run/host-usr /etc/picket/ocf
	mount --rbind /usr /run/host-usr
	ln -s /run/host-usr/sbin/* /run/sbin
	ln -sf /etc/picket/fence_aws_cli /run/sbin
	mount --bind /run/sbin /usr/sbin
	mount --bind /etc/picket/ocf /usr/lib/ocf/resource.d
fi
exec picket daemon`

// TestFloatingIPRecipe runs the files in examples/floating-ip with the real aws command against moto, with each node in
// its own subnet. It does not run the AWS agents of resource-agents and fence-agents, because they always contact the
// instance metadata service.
func TestFloatingIPRecipe(t *testing.T) {
	python := os.Getenv("PICKET_MOTO_PYTHON")
	if python == "" {
		t.Skip("needs moto: make test-all provides it")
	}
	requirePrograms(t, "aws", "busybox", "curl", "/usr/lib/ocf/resource.d/heartbeat/Dummy")
	tc := newCluster(t, withRoutedWebServer, func(o *cluster.Options) {
		o.Lab.Daemon = []string{"sh", "-c", daemonWithOwnAgents}
		o.VIPs = []netip.Addr{netip.MustParseAddr(floatingIP)}
	})
	var ec2 *ec2Emulator
	tc.runStep("the route points at the active node", func(s *scenario) {
		ec2 = s.startEC2Emulator(t, python)
		aws, err := exec.LookPath("aws")
		s.must(err)
		wrapper := s.writeSharedFile("aws", fmt.Sprintf(awsWrapper, aws))
		s.setFileOnAllNodes("fence_aws_cli", s.readExample("floating-ip/fence_aws_cli"))
		s.setFileOnAllNodes("ocf/local/aws-route", s.readExample("floating-ip/aws-route"))
		for _, command := range s.readAWSCommands() {
			s.runAWS(strings.NewReplacer(ec2.exampleIDs()...).Replace(command))
		}
		s.applyExample("floating-ip/cluster.yaml", append(ec2.exampleIDs(), "/usr/bin/aws", wrapper,
			"        params:\n", "        monitor: {interval: 5s, timeout: 30s}\n        params:\n")...)
		s.awaitFloatingIPOn(s.awaitAllRunning("").Owner)
		for _, n := range s.Nodes {
			s.proveDeviceIdentity(n)
			s.awaitOnline(n)
		}
		s.runOn("node1", "picket", "wait", "healthy", "--timeout", "90s")
	})
	tc.runStep("switchover", func(s *scenario) {
		s.fencesBefore = len(s.fenceHistory())
		target := s.otherNode(s.awaitAllRunning("").Owner)
		s.retryPicket(target, "group", "move", cluster.WebGroup, "--to", target)
		s.awaitFloatingIPOn(target)
		s.assertNoFencing()
	})
	tc.runStep("a changed route is repaired", func(s *scenario) {
		web := s.awaitAllRunning("")
		s.runAWS(fmt.Sprintf("ec2 replace-route --route-table-id %s --destination-cidr-block %s/32 --network-interface-id %s",
			ec2.Tables[0], floatingIP, ec2.Interfaces[s.NodeIndex(s.otherNode(web.Owner))]))
		s.awaitFloatingIPOn(web.Owner)
		s.awaitAllRunning("")
		s.assertSameAssignment(web)
	})
	tc.runStep("a hung node is stopped before the route changes", func(s *scenario) {
		hung := s.awaitAllRunning("").Owner
		instance, earlier := ec2.Instances[s.NodeIndex(hung)], len(ec2.callsFromNodes())
		s.fencesBefore = len(s.fenceHistory()) // The drills are in the history too.
		s.must(s.Lab.PauseDaemon(s.ctx, hung))
		s.awaitFloatingIPOn(s.awaitAllRunning(hung).Owner)
		s.awaitOnline(hung) // Only a power cycle replaces the paused daemon.
		s.assertFencedOnce(hung)
		changes := slices.DeleteFunc(ec2.callsFromNodes()[earlier:], func(p map[string]string) bool {
			return strings.HasPrefix(p["Action"], "Describe")
		})
		if p := changes[0]; p["Action"] != "StopInstances" || p["InstanceId.1"] != instance || p["Force"] != "true" {
			s.Errorf("the first change is not a forced stop of %s: %v", instance, changes)
		}
	})
	tc.runStep("an instance that someone has stopped stays off", func(s *scenario) {
		stopped := s.awaitAllRunning("").Owner
		instance := ec2.Instances[s.NodeIndex(stopped)]
		s.runAWS("ec2 stop-instances --instance-ids " + instance)
		s.awaitFloatingIPOn(s.awaitAllRunning(stopped).Owner)
		s.awaitStatus("the node is left off", func(st cluster.Status) bool { return hasCondition(st, "NODE_LEFT_OFF") })
		s.runAWS("ec2 start-instances --instance-ids " + instance)
		s.awaitOnline(stopped)
	})
	tc.runStep("an API outage neither stops the service nor fails a stop", func(s *scenario) {
		web := s.awaitAllRunning("")
		s.fencesBefore = len(s.fenceHistory())
		s.setEC2Reachable(false)
		s.pollUntil("the monitor reports the outage", func() bool {
			log, err := os.ReadFile(filepath.Join(s.Lab.Dir(), "nodes", web.Owner, "daemon.log"))
			return err == nil && strings.Contains(string(log), "RESOURCE_DEGRADED")
		})
		s.awaitStatusWithin(settleTimeout, "the status reports the outage", func(st cluster.Status) bool {
			return hasCondition(st, "FENCE_DEVICE_FAILED")
		})
		s.assertSameAssignment(web)
		if got := s.fetchServerName(floatingIP); got != web.Owner {
			s.Errorf("the response during the outage is %q, want %q", got, web.Owner)
		}
		s.retryPicket(web.Owner, "group", "stop", cluster.WebGroup)
		s.awaitStatus("the group has stopped", func(st cluster.Status) bool { return st.Group(cluster.WebGroup).State == "stopped" })
		s.setEC2Reachable(true)
		s.retryPicket(web.Owner, "group", "start", cluster.WebGroup)
		s.awaitFloatingIPOn(s.awaitAllRunning("").Owner)
		s.assertNoFencing()
	})
	tc.runStep("a failover waits for the API", func(s *scenario) {
		crashed := s.awaitAllRunning("").Owner
		s.setEC2Reachable(false)
		s.must(s.Lab.SetPower(s.ctx, crashed, false)) // As after a kernel panic, EC2 still reports "running".
		s.awaitStatus("the group is held", isWebHeld)
		s.assertStatusHolds("the group is held", watchPeriod, isWebHeld)
		s.setEC2Reachable(true)
		s.awaitFloatingIPOn(s.awaitAllRunning(crashed).Owner)
		s.awaitOnline(crashed)
	})
	tc.runStep("the IAM policy allows exactly what the nodes did", func(s *scenario) {
		s.assertPolicyCovers(ec2)
		s.checkObservers()
	})
}

// exampleIDs returns pairs of an ID in the example and the ID of the emulator's corresponding object.
func (e *ec2Emulator) exampleIDs() (pairs []string) {
	for i := range e.Instances {
		digits := "-0" + strings.Repeat(fmt.Sprint(i+1), 16)
		pairs = append(pairs, "eni"+digits, e.Interfaces[i], "i"+digits, e.Instances[i])
	}
	return append(pairs, "rtb-0aaaaaaaaaaaaaaaa", e.Tables[0], "rtb-0bbbbbbbbbbbbbbbb", e.Tables[1])
}

// readAWSCommands returns the arguments of the aws commands with which the manual prepares the VPC.
func (s *scenario) readAWSCommands() (commands []string) {
	s.Helper()
	page, err := os.ReadFile("../../docs/how-to/floating-ip.md")
	s.must(err)
	for _, m := range regexp.MustCompile(`(?m)^ +\$ aws (ec2 (?:.*\\\n)*.*)`).FindAllSubmatch(page, -1) {
		commands = append(commands, string(m[1]))
	}
	return commands
}

// runAWS runs the aws command as the administrator, whose calls come from the router.
func (s *scenario) runAWS(args string) {
	s.Helper()
	s.runOn(netlab.Router, "sh", "-c", sharedDir+"aws --region "+ec2Region+" "+args)
}

// awaitFloatingIPOn waits until the client reaches the web server on node through the floating IP.
func (s *scenario) awaitFloatingIPOn(node string) {
	s.Helper()
	s.pollUntil(node+" responds at the floating IP", func() bool { return s.fetchServerName(floatingIP) == node })
}

// assertPolicyCovers checks that the example's IAM policy has a statement for the action and the object of each call
// from a node, and that it allows no action that the nodes did not use. moto does not enforce the policy.
func (s *scenario) assertPolicyCovers(ec2 *ec2Emulator) {
	s.Helper()
	var policy struct {
		Statement []struct {
			Action   []string
			Resource json.RawMessage
		}
	}
	text := strings.NewReplacer(ec2.exampleIDs()...).Replace(s.readExample("floating-ip/iam-policy.json"))
	s.must(json.Unmarshal([]byte(text), &policy))
	resources := map[string]string{}
	for _, statement := range policy.Statement {
		for _, action := range statement.Action {
			resources[action] = string(statement.Resource)
		}
	}
	unused := maps.Clone(resources)
	for _, p := range ec2.callsFromNodes() {
		action := "ec2:" + p["Action"]
		delete(unused, action)
		if r := resources[action]; r != `"*"` && !strings.Contains(r, "/"+p["InstanceId.1"]+p["RouteTableId"]+`"`) {
			s.Errorf("the policy does not allow the call %v", p)
		}
	}
	for action := range unused {
		s.Errorf("the policy allows %s, which no node used", action)
	}
}
