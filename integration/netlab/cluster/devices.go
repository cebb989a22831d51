package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	"github.com/picket-ha/picket/integration/netlab"
)

// ipmiDevicePattern finds the fence device of a node in a file of File's, with the address of its BMC and its password file.
var ipmiDevicePattern = regexp.MustCompile(`- ipmitool: .* -H (\S+) -U (\S+) -f (\S+) .*`)

// pduScript is what Debian's fence_apc_snmp takes for snmpget, snmpset and snmpwalk, and so for a PDU: behind it are the BMCs
// of the lab.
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

// WithFenceAgent is a file of File's with the fence agent fence_apc_snmp in the place of each BMC.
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

// WithRedfish is a file of File's in which the BMCs are spoken to by Redfish.
func WithRedfish(file string) string {
	return ipmiDevicePattern.ReplaceAllString(file,
		"- redfish: https://$1\n        user: $2\n        password_file: $3\n        insecure: true")
}

// WithLibvirt is a file of File's in which a libvirt at that URI switches the machines.
func WithLibvirt(file, uri string) string {
	return ipmiDevicePattern.ReplaceAllLiteralString(file, "- libvirt: "+uri)
}

// WithAddressExpiry is a file of File's without any fence device, whose group proves itself by its address.
func WithAddressExpiry(file string) string {
	file = regexp.MustCompile(`(?m)^(  \w+:)\n    fence:\n      - ipmitool: .*$`).ReplaceAllString(file, "$1 {}")
	return regexp.MustCompile(`(?m)^    resources:$`).ReplaceAllString(file, "    proof: expiry\n    resources:")
}
