package convert

import (
	"fmt"
	"net/netip"
)

// PasswordFile is where the password of a node's BMC belongs, on every machine.
func PasswordFile(node string) string { return "/etc/picket/" + node + ".bmc" }

// BMC is a baseboard management controller that speaks IPMI.
type BMC struct {
	Host, User, Privilege string
	Port                  int  // 0 for 623
	Old                   bool // it supports cipher suite 3 only
}

// ipmitoolKey is the key of a fence device that is a BMC.
const ipmitoolKey = "ipmitool"

// Valid reports whether address and login can stand among options without quotes.
func (c BMC) Valid() bool {
	a, err := netip.ParseAddr(c.Host)
	return (IsPlainWord(c.Host) || err == nil && a.Zone() == "") && IsPlainWord(c.User) && len(c.User) <= 16
}

// Fence is the entry of the BMC under the fence devices of a node.
func (c BMC) Fence(node string) []Pair {
	s := "-I lanplus -H " + c.Host
	if c.Port != 0 && c.Port != 623 {
		s += fmt.Sprintf(" -p %d", c.Port)
	}
	s += " -U " + c.User + " -f " + PasswordFile(node)
	if c.Old {
		s += " -C 3"
	}
	if c.Privilege != "" {
		s += " -L " + c.Privilege
	}
	return []Pair{{Key: ipmitoolKey, Value: s, YAML: true}}
}

// Watchdog is the fence device of a node with a hardware watchdog.
var Watchdog = []Pair{{Key: "watchdog", Value: "{}", YAML: true}}

// SelfService are stonith types of cluster-glue that prove nothing, and why.
var SelfService = map[string]string{
	"ssh":          "asks the failed node to reset itself, but a hung node cannot do that and may keep writing data",
	"external/ssh": "asks the failed node to reset itself, but a hung node cannot do that and may keep writing data",
	"null":         "reports success without doing anything, so no failover was protected by fencing",
	"suicide":      "relies on the failed node to reset itself",
}

// replacementAgents are the fence agents that switch what other types of cluster-glue do.
var replacementAgents = map[string]string{
	"apcmaster": "fence_apc", "apcmastersnmp": "fence_apc_snmp", "external/rackpdu": "fence_apc_snmp",
	"wti_nps": "fence_wti", "wti_mpc": "fence_wti", "external/drac5": "fence_drac5", "external/riloe": "fence_ilo",
	"external/ibmrsa-telnet": "fence_rsa", "external/vcenter": "fence_vmware_soap", "external/libvirt": "fence_virsh",
}

// StonithRemedy is what to do about a stonith type of cluster-glue that picket does not run.
func StonithRemedy(kind string) string {
	if a := replacementAgents[kind]; a != "" {
		return "add the fence device 'agent: " + a + "' to each node, with its outlet or virtual machine as 'port:' " +
			"(docs/reference/fence-devices.md)"
	}
	return "configure a BMC ('ipmitool: ...'), a fence agent (docs/reference/fence-devices.md) or a watchdog for each node"
}
