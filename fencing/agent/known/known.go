// Package known contains the facts about fence agents that picket knows without running them: which agents
// cannot confirm fencing, what their parameters are called, which parameters are secrets, and how to parse
// Pacemaker's own attributes. The package is pure: it performs no I/O.
package known

import "strings"

// Never maps each agent that picket rejects to the reason (element 0) and a suggested alternative (element 1).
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

// Unusable lists the agents that earlier versions accepted by mistake. A cluster configuration that names one
// still loads, with a warning, but picket never runs the agent. The values have the same form as in [Never].
var Unusable = map[string][2]string{
	// This agent has a "reboot" action like the agents that control power, but it reports a machine as off
	// after merely removing its security groups.
	"fence_aws_vpc_net": {CutsNet, "use fence_aws"},
}

// Reasons for rejecting an agent, and the suggested alternative.
const (
	cutsDisk    = "cuts off a node's disk access but leaves the node running with its virtual IPs"
	CutsNet     = "cuts off one of a node's connections but leaves the node running"
	SwitchPower = "use an agent that controls the node's power"
)

// ByIPMI contains fence_ipmilan and its aliases. These agents pass the password to ipmitool with -P, where
// anyone who can run ps can read it (see create_command in fence_ipmilan).
var ByIPMI = map[string]bool{
	"fence_ipmilan": true, "fence_ipmilanplus": true, "fence_idrac": true, "fence_ilo3": true, "fence_ilo4": true,
	"fence_ilo5": true, "fence_imm": true,
}

// Renamed maps old parameter names to their current names, for all agents (see all_opt in fencing.py).
var Renamed = map[string]string{
	"ipaddr": "ip", "login": "username", "passwd": "password", "port": "plug", "option": "action", "secure": "ssh",
	"cmd_prompt": "command_prompt", "sudo": "use_sudo", "passwd_script": "password_script", "debug": "debug_file",
}

// Refused maps each harmful parameter to a message of the form "reason: remedy".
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

// Dropped maps each parameter that has no effect in picket to the reason.
var Dropped = map[string]string{
	"delay":  "the cluster decides which node is fenced, so there is no fence race to break",
	"method": "picket sends only the off and on actions",
	"quiet":  "picket shows the agent's output when the agent fails",
}

// IsSecret reports whether the parameter name s indicates that the value is a secret.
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

// ParseHostMap parses a pcmk_host_map value, such as 'node1:1;node2:2,3', into a map from node name to port.
// White space or semicolons separate the nodes, ':' or '=' follows each node name, and a backslash escapes the
// next character.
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
