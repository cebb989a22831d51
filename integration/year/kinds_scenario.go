package main

import (
	"errors"
	"fmt"
)

// scenarioOnlyKinds occur only in written scenarios, because the excuses do not cover their combinations with
// other kinds.
var scenarioOnlyKinds = []eventKind{
	// The script fails to stop the service, and reports that it is running whatever happens to its process.
	{name: "script-stuck", impact: groupCannotStart | groupSlow | nodeStopFails, maxDuration: longDuration, inject: knobAction("GROUP.stuck")},
	{name: "renumbered", impact: nodeLeaves | allNodes, uses: "daemon eth0 eth1", inject: changeNodeAddresses},
}

// changeNodeAddresses stops all daemons, gives every node but the first new addresses, corrects node.yaml and starts the daemons again.
// A reboot would restore the old addresses.
func changeNodeAddresses(t *eventTask) error {
	err := onAllNodes(stopPicket)(t)
	for i, node := range t.Nodes[1:] {
		for nic, prefix := range map[string]string{publicLink: "192.168.60.", privateLink: "10.10.10."} {
			err = errors.Join(err, t.labCluster.runShell(t.ctx, node, fmt.Sprintf(
				"ip -4 address flush dev %[1]s && ip address add %[2]s7%[3]d/24 dev %[1]s && sed -i 's/%[2]s1%[3]d/%[2]s7%[3]d/' /etc/picket/node.yaml",
				nic, prefix, i+2)))
		}
	}
	for _, node := range t.Nodes {
		err = errors.Join(err, t.Lab.StartDaemon(t.ctx, node))
	}
	return err
}
