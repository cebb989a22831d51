package convert

import (
	"fmt"
	"net/netip"
)

// BMCPasswordPath returns the path of the file that holds the password of the given node's BMC. The file must
// exist on every machine.
func BMCPasswordPath(node string) string { return "/etc/picket/" + node + ".bmc" }

// BMC describes a baseboard management controller that is accessed through IPMI.
type BMC struct {
	Host, User, Privilege string
	Port                  int  // 0 for the default, 623
	Old                   bool // the BMC supports only cipher suite 3
}

// ipmitoolKey is the configuration key of an IPMI fence device.
const ipmitoolKey = "ipmitool"

// IsSafeUnquoted reports whether the host and the user name can appear unquoted in a string of ipmitool options.
func (c BMC) IsSafeUnquoted() bool {
	a, err := netip.ParseAddr(c.Host)
	return (IsPlainWord(c.Host) || err == nil && a.Zone() == "") && IsPlainWord(c.User) && len(c.User) <= 16
}

// FenceDeviceKeys returns the YAML keys that configure the BMC as a fence device of the given node.
func (c BMC) FenceDeviceKeys(node string) []Pair {
	s := "-I lanplus -H " + c.Host
	if c.Port != 0 && c.Port != 623 {
		s += fmt.Sprintf(" -p %d", c.Port)
	}
	s += " -U " + c.User + " -f " + BMCPasswordPath(node)
	if c.Old {
		s += " -C 3"
	}
	if c.Privilege != "" {
		s += " -L " + c.Privilege
	}
	return []Pair{{Key: ipmitoolKey, Value: s, YAML: true}}
}

// Watchdog holds the YAML keys that configure a node's hardware watchdog as a fence device.
var Watchdog = []Pair{{Key: "watchdog", Value: "{}", YAML: true}}

// SelfService maps the cluster-glue STONITH types that cannot confirm that a node is down to an explanation of
// why they are unsafe.
var SelfService = map[string]string{
	"ssh":          "asks the failed node to reset itself, but a hung node cannot do that and may keep writing data",
	"external/ssh": "asks the failed node to reset itself, but a hung node cannot do that and may keep writing data",
	"null":         "reports success without doing anything, so no failover was protected by fencing",
	"suicide":      "relies on the failed node to reset itself",
}

// replacementAgents maps cluster-glue STONITH types to the fence agents that control the same devices.
var replacementAgents = map[string]string{
	"apcmaster": "fence_apc", "apcmastersnmp": "fence_apc_snmp", "external/rackpdu": "fence_apc_snmp",
	"wti_nps": "fence_wti", "wti_mpc": "fence_wti", "external/drac5": "fence_drac5", "external/riloe": "fence_ilo",
	"external/ibmrsa-telnet": "fence_rsa", "external/vcenter": "fence_vmware_soap", "external/libvirt": "fence_virsh",
}

// StonithRemedy returns advice on replacing a cluster-glue STONITH type that picket does not support.
func StonithRemedy(kind string) string {
	if a := replacementAgents[kind]; a != "" {
		return "add the fence device 'agent: " + a + "' to each node, with its outlet or virtual machine as 'port:' " +
			"(docs/reference/fence-devices.md)"
	}
	return "configure a BMC ('ipmitool: ...'), a fence agent (docs/reference/fence-devices.md) or a watchdog for each node"
}
