package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	"github.com/picket-ha/picket/integration/netlab"
)

// ipmiDevicePattern matches a fence device in a configuration from ConfigText. It captures the BMC's address,
// the user and the password file.
var ipmiDevicePattern = regexp.MustCompile(`- ipmitool: .* -H (\S+) -U (\S+) -f (\S+) .*`)

// pduScript stands in for snmpget, snmpset and snmpwalk. It makes the lab's BMCs look like PDUs to Debian's
// fence_apc_snmp.
const pduScript = `#!/bin/sh
for word; do
	case $word in
	.*) oid=$word ;;
	[1-9]*.*.*.*) host=${word%:*} ;;
	esac
	last=$word
done
case $oid in *.4.4.2.1.3.1) ;; *) exit 0 ;; esac
bmc() { ipmitool -I lanplus -C 17 -L OPERATOR -H "$host" -U ` + netlab.BMCUser + ` -f /etc/picket/node1.bmc chassis power "$1"; }
case ${0##*/} in
snmpset) [ "$last" = 1 ] && bmc on || bmc off ;;
snmpget) case $(bmc status) in *on) echo "$oid 1" ;; *off) echo "$oid 2" ;; *) exit 1 ;; esac ;;
esac
`

// WithFenceAgent replaces each BMC in a configuration from ConfigText with the fence agent fence_apc_snmp. It
// also installs the stand-in SNMP tools on every node.
func (c *Cluster) WithFenceAgent(file string) (string, error) {
	const dir = "/etc/picket/pdu/"
	for _, n := range c.Nodes {
		etc := filepath.Join(c.Lab.Dir(), "nodes", n, "etc", "pdu")
		if err := os.MkdirAll(etc, 0o755); err != nil {
			return "", err
		}
		for _, tool := range []string{"snmpget", "snmpset", "snmpwalk"} {
			if err := os.WriteFile(filepath.Join(etc, tool), []byte(pduScript), 0o755); err != nil {
				return "", err
			}
		}
	}
	return ipmiDevicePattern.ReplaceAllString(file, fmt.Sprintf(
		"- agent: fence_apc_snmp\n        port: 1\n        identity: trusted\n        params: {ip: $1, snmpget_path: %[1]ssnmpget, snmpset_path: %[1]ssnmpset, snmpwalk_path: %[1]ssnmpwalk}", dir)), nil
}

// WithRedfish changes a configuration from ConfigText to control the BMCs through Redfish.
func WithRedfish(file string) string {
	return ipmiDevicePattern.ReplaceAllString(file,
		"- redfish: https://$1\n        user: $2\n        password_file: $3\n        insecure: true")
}

// WithLibvirt changes a configuration from ConfigText to fence the nodes through the libvirt daemon at uri.
func WithLibvirt(file, uri string) string {
	return ipmiDevicePattern.ReplaceAllLiteralString(file, "- libvirt: "+uri)
}

// WithAddressExpiry removes the fence devices from a configuration from ConfigText and sets "proof: expiry" on
// the group.
func WithAddressExpiry(file string) string {
	file = regexp.MustCompile(`(?m)^(  \w+:)\n    fence:\n      - ipmitool: .*$`).ReplaceAllString(file, "$1 {}")
	return regexp.MustCompile(`(?m)^    resources:$`).ReplaceAllString(file, "    proof: expiry\n    resources:")
}
