// Package known is what picket knows of fence agents without running one: which of them prove nothing, what their
// parameters are called, which of these are secrets, and how Pacemaker's own attributes are read. It is pure.
package known

import "strings"

// Never are agents that are refused: why, and what to write instead.
var Never = map[string][2]string{
	"fence_ack_manual":      {"asks an operator for confirmation", "remove it, and use 'picket fence confirm NODE' instead"},
	"fence_heuristics_ping": {"only pings and does not control power", "remove it; see connectivity in docs/reference/cluster-configuration.md"},
	"fence_crosslink":       {"does not control power and reports any machine that does not answer a ping as off", SwitchPower},
	"fence_dummy":           {"does not control power and only records the action in a file", SwitchPower},
	"fence_kdump":           {"waits for a message from a crashed kernel, which a hung kernel never sends", SwitchPower},
	"fence_sbd":             {"asks the node to reset itself through its watchdog", "write 'watchdog: {}' instead"},
	"fence_watchdog":        {"is Pacemaker's name for a node's watchdog and does not control power", "write 'watchdog: {}' instead"},
	"fence_legacy":          {"reports the status of the device and cannot read a machine's power state", SwitchPower},
	"fence_scsi":            {cutsDisk, SwitchPower},
	"fence_mpath":           {cutsDisk, SwitchPower},
	"fence_brocade":         {CutsNet, SwitchPower},
	"fence_cisco_mds":       {CutsNet, SwitchPower},
	"fence_ifmib":           {CutsNet, SwitchPower},
	"fence_sanbox2":         {CutsNet, SwitchPower},
	"fence_ovh":             {"starts the machine from the network and cannot report whether it is off", SwitchPower},
	"fence_rcd_serial":      {"resets a machine and cannot report whether it is off", SwitchPower},
	"fence_compute":         {"only notifies OpenStack that a node is down and does not control power", SwitchPower},
	"fence_evacuate":        {"only notifies OpenStack that a node is down and does not control power", SwitchPower},
	"fence_vmware": {
		"passes its password to another program in a way that all local users can read",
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
	cutsDisk    = "cuts off a node's disk access but leaves the node running with its virtual IPs"
	CutsNet     = "cuts off one of a node's connections but leaves the node running"
	SwitchPower = "use an agent that controls the node's power"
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
	"action":                  "picket chooses the action itself: remove it",
	"verbose":                 logsPassword,
	"verbose_level":           logsPassword,
	"debug_file":              logsPassword,
	"password_script":         runsSecretScript,
	"snmp_priv_passwd_script": runsSecretScript,
	"missing_as_off":          "a machine that cannot be found would count as off: remove it",
	"network_fencing": "a machine that keeps running without its network would count as off while it can still write to " +
		"its disks: remove it, so that the agent powers the machine off",
	"separator": "picket parses the agent's list output: remove it",
}

const (
	logsPassword = "the agent would write its password to files that other users may read: remove it, " +
		"and use 'picket fence devices' to diagnose problems"
	runsSecretScript = "picket reads secrets itself: store the password in a file with mode 0600, and set password_file to that file"
)

// Dropped are parameters that change nothing here, and why.
var Dropped = map[string]string{
	"delay":  "the cluster decides which node is fenced, so there is no fence race to break",
	"method": "picket sends only the off and on actions",
	"quiet":  "picket shows the agent's output when the agent fails",
}

// IsSecret reports whether a parameter is a secret by its name.
func IsSecret(s string) bool {
	s = strings.ToLower(s)
	for _, suffix := range []string{"file", "script", "path"} {
		if strings.HasSuffix(s, suffix) {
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

// ParseHostMap reads pcmk_host_map: 'node1:1;node2:2,3', with blanks or semicolons between nodes, ':' or '=' behind them,
// and '\' before a character that is meant as it is.
func ParseHostMap(s string) map[string]string {
	out := map[string]string{}
	var name, port strings.Builder
	current := &name
	flush := func() {
		if name.Len() > 0 {
			out[name.String()] = port.String()
		}
		name.Reset()
		port.Reset()
		current = &name
	}
	escaped := false
	for _, c := range s {
		switch {
		case escaped:
			current.WriteRune(c)
			escaped = false
		case c == '\\':
			escaped = true
		case c == ';' || c == ' ' || c == '\t':
			flush()
		case (c == ':' || c == '=') && current == &name:
			current = &port
		default:
			current.WriteRune(c)
		}
	}
	flush()
	return out
}
