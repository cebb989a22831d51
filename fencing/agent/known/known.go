// Package known is what picket knows of fence agents without running one: which of them prove nothing, what their
// parameters are called, which of these are secrets, and how Pacemaker's own attributes are read. It is pure.
package known

import "strings"

// Never are agents that are refused: why, and what to write instead.
var Never = map[string][2]string{
	"fence_ack_manual":      {"asks a human", "remove it: 'picket fence confirm NODE' is there for that"},
	"fence_heuristics_ping": {"switches nothing: it pings", "remove it: see connectivity in docs/reference/cluster-configuration.md"},
	"fence_crosslink":       {"switches nothing: it calls off what does not answer a ping", SwitchPower},
	"fence_dummy":           {"switches nothing: it writes into a file that it did", SwitchPower},
	"fence_kdump":           {"waits for the message of a crashed kernel: one that hangs sends none", SwitchPower},
	"fence_sbd":             {"asks the node to kill itself by its watchdog", "write 'watchdog: {}' instead"},
	"fence_watchdog":        {"switches nothing: it is Pacemaker's word for a node's watchdog", "write 'watchdog: {}' instead"},
	"fence_legacy":          {"cannot read a machine's power: its status is that of the device", SwitchPower},
	"fence_scsi":            {cutsDisk, SwitchPower},
	"fence_mpath":           {cutsDisk, SwitchPower},
	"fence_brocade":         {CutsNet, SwitchPower},
	"fence_cisco_mds":       {CutsNet, SwitchPower},
	"fence_ifmib":           {CutsNet, SwitchPower},
	"fence_sanbox2":         {CutsNet, SwitchPower},
	"fence_ovh":             {"starts the machine from the network, and cannot say whether it is off", SwitchPower},
	"fence_rcd_serial":      {"resets a machine, and cannot say whether it is off", SwitchPower},
	"fence_compute":         {"tells OpenStack that a node is gone, and switches nothing", SwitchPower},
	"fence_evacuate":        {"tells OpenStack that a node is gone, and switches nothing", SwitchPower},
	"fence_vmware": {
		"gives its password to another program where everybody on the machine can read it",
		"use fence_vmware_soap or fence_vmware_rest",
	},
}

// Unusable are agents that earlier versions accepted by mistake. A cluster file that names them loads with a warning,
// and they are not started. Why, and what to write, as in [Never].
var Unusable = map[string][2]string{
	// It has an action "reboot" as those that switch power, and calls a machine off whose security groups it has taken
	// away.
	"fence_aws_vpc_net": {CutsNet, "use fence_aws"},
}

// Why an agent is refused, and what to use.
const (
	cutsDisk    = "takes a disk from a node that goes on running, with its addresses"
	CutsNet     = "takes a connection from a node that goes on running"
	SwitchPower = "use an agent that switches the node's power"
)

// ByIPMI are fence_ipmilan and its other names. It gives the password to ipmitool with -P, for everybody who can run ps
// (create_command of fence_ipmilan).
var ByIPMI = map[string]bool{
	"fence_ipmilan": true, "fence_ipmilanplus": true, "fence_idrac": true, "fence_ilo3": true, "fence_ilo4": true,
	"fence_ilo5": true, "fence_imm": true,
}

// Renamed are the old names of parameters, of all agents, with the new ones (all_opt of fencing.py).
var Renamed = map[string]string{
	"ipaddr": "ip", "login": "username", "passwd": "password", "port": "plug", "option": "action", "secure": "ssh",
	"cmd_prompt": "command_prompt", "sudo": "use_sudo", "passwd_script": "password_script", "debug": "debug_file",
}

// Refused are parameters that do harm: what to do instead, behind why.
var Refused = map[string]string{
	"action":                  "picket says itself what is to be done: remove it",
	"verbose":                 talks,
	"verbose_level":           talks,
	"debug_file":              talks,
	"password_script":         scripts,
	"snmp_priv_passwd_script": scripts,
	"missing_as_off":          "a machine that is not found would count as off: remove it",
	"network_fencing":         "a machine that runs on without its network would count as off, and its disks stay with it: remove it, the agent then switches the machine off",
	"separator":               "picket reads the agent's list: remove it",
}

const (
	talks   = "the agent would write its password into files that others may read: remove it; 'picket fence devices' shows what is wrong"
	scripts = "picket reads secrets itself: write the password to a file of mode 0600 and name that with password_file"
)

// Dropped are parameters that change nothing here, and why.
var Dropped = map[string]string{
	"delay":  "nodes do not race to fence each other: the cluster decides who fences whom",
	"method": "picket sends off and on only",
	"quiet":  "what the agent says is shown where it fails",
}

// Secret reports whether a parameter is a secret by its name.
func Secret(s string) bool {
	s = strings.ToLower(s)
	for _, end := range []string{"file", "script", "path"} {
		if strings.HasSuffix(s, end) {
			return false
		}
	}
	for _, w := range []string{"passw", "secret", "token", "community", "apikey", "api_key", "access_key"} {
		if strings.Contains(s, w) {
			return true
		}
	}
	return s == "pass" || s == "hexadecimal_kg"
}

// HostMap reads pcmk_host_map: 'node1:1;node2:2,3', with blanks or semicolons between nodes, ':' or '=' behind them,
// and '\' before a character that is meant as it is.
func HostMap(s string) map[string]string {
	out := map[string]string{}
	var name, word strings.Builder
	into := &name
	end := func() {
		if name.Len() > 0 {
			out[name.String()] = word.String()
		}
		name.Reset()
		word.Reset()
		into = &name
	}
	escaped := false
	for _, c := range s {
		switch {
		case escaped:
			into.WriteRune(c)
			escaped = false
		case c == '\\':
			escaped = true
		case c == ';' || c == ' ' || c == '\t':
			end()
		case (c == ':' || c == '=') && into == &name:
			into = &word
		default:
			into.WriteRune(c)
		}
	}
	end()
	return out
}
