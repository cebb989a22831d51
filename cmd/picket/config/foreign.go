package config

import (
	"slices"
	"strings"
)

// synonyms are what other programs and people call picket's keys. The first key that fits is meant.
var synonyms = []struct {
	key   string
	words []string
}{
	{"systemd", []string{"service", "unit"}},
	{"ip", []string{"vip", "address", "addr", "ipaddr", "ipaddr2", "virtual_ip", "virtual_ipaddress"}},
	{"device", []string{"dev"}},
	{"interface", []string{"nic", "iface", "dev"}},
	{"filesystem", []string{"mount", "mountpoint", "mount_point", "directory", "path"}},
	{"type", []string{"fstype"}},
	{"options", []string{"opts"}},
	{"script", []string{"init", "lsb"}},
	{"ocf", []string{"agent"}},
	{"params", []string{"parameters", "instance_attributes"}},
	{"ipmitool", []string{"ipmi"}},
	{"fence", []string{"stonith", "fencing"}},
	{"nodes", []string{"members", "hosts"}},
	{"cluster", []string{"cluster_name"}},
	{"with", []string{"colocation"}},
	{"after", []string{"order", "requires"}},
	{"failback", []string{"auto_failback", "preempt"}},
	{"start", []string{"enabled", "autostart"}},
	{"groups", []string{"services"}},
	{"resources", []string{"services", "primitives"}},
	{"ping", []string{"ping_nodes", "host_list"}},
	{"damping", []string{"dampen"}},
	{"dead", []string{"deadtime"}},
	{"warn", []string{"warntime"}},
	{"initial_dead", []string{"initdead"}},
	{"mail", []string{"email", "smtp"}},
	{"alerts", []string{"notify", "notifications"}},
	{"to", []string{"recipients"}},
	{"monitor", []string{"check"}},
	{"timing", []string{"profile"}},
	{"start_timeout", []string{"start_time"}},
	{"stop_timeout", []string{"stop_time"}},
}

// spelled is a word as picket would spell a key.
func spelled(word string) string { return strings.ReplaceAll(strings.ToLower(word), "-", "_") }

// synonym returns the key of known that a word stands for, or "".
func synonym(word string, known []string) string {
	word = spelled(word)
	if slices.Contains(known, word) {
		return word
	}
	for _, s := range synonyms {
		if slices.Contains(s.words, word) && slices.Contains(known, s.key) {
			return s.key
		}
	}
	return ""
}

// setting is one of another cluster manager that no key of picket takes as it stands, and what does its work here.
type setting struct {
	of    string
	words []string
	here  string
}

var settings = []setting{
	{"Pacemaker", []string{"target_role"}, keepStopped},
	{"Pacemaker", []string{"meta", "meta_attributes"}, "a group has 'start: false', 'failback: true' and 'restarts: 3 in 10m'"},
	{"Pacemaker", []string{"is_managed", "maintenance_mode"}, "it is a command: picket group unmanage GROUP"},
	{"Pacemaker", []string{"resource_stickiness", "stickiness"}, "a group stays where it is unless it has 'failback: true'"},
	{"Pacemaker", []string{"migration_threshold", "failure_timeout"}, "a group has 'restarts: 3 in 10m'"},
	{"Pacemaker", []string{"location", "prefers", "score"}, "a group has 'nodes: [node1, node2]', the most preferred first"},
	{"Pacemaker", []string{"promotable", "master", "ms", "master_max", "promoted_max"}, promoteHint},
	{"Pacemaker", []string{"clones", "clone_max", "clone_node_max", "interleave"}, "a service with 'clone: true' runs once on each node of its group"},
	{"Pacemaker", []string{"cidr_netmask"}, "the length stands behind the address, as in 'ip: 192.168.60.200/24'"},
	{"Pacemaker", []string{"op", "operations"}, "a resource has 'monitor: 10s', 'start_timeout: 1m' and 'stop_timeout: 1m'"},
	{"Pacemaker", []string{"stonith_enabled"}, "a node has 'fence:', and a group without data may have 'proof: expiry'"},
	{"Pacemaker", []string{"no_quorum_policy", "two_node"}, "nothing runs without a majority: two machines need a witness"},
	{"keepalived", []string{"priority", "state"}, "a group has 'nodes: [node1, node2]', the most preferred first"},
	{"keepalived", []string{"nopreempt", "preempt_delay"}, "a group stays where it is unless it has 'failback: true'"},
	{"keepalived", []string{"advert_int"}, "the file has 'timing: fast', or another profile"},
	{"keepalived", []string{"virtual_router_id", "router_id", "unicast_peer", "unicast_src_ip", "authentication", "auth_type", "auth_pass"},
		"nodes know each other since picket join"},
	{"keepalived", []string{"track_script", "vrrp_script", "track_process", "notify_master", "notify_backup", "notify_fault"},
		"a service is a resource of the group, such as '- systemd: haproxy.service', which picket starts, checks and stops"},
	{"keepalived", []string{"track_interface"}, "a group leaves a node whose NIC for its address has no carrier"},
	{"keepalived", []string{"vrrp_instance"}, "an address is a resource of a group, such as " + ipExample},
}

// settingOf returns the setting that a word is, or nil.
func settingOf(word string) *setting {
	word = spelled(word)
	if i := slices.IndexFunc(settings, func(s setting) bool { return slices.Contains(s.words, word) }); i >= 0 {
		return &settings[i]
	}
	return nil
}
