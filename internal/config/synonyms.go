package config

import (
	"slices"
	"strings"
	"time"
)

// keySynonyms lists the words that other programs and users commonly use for picket's keys. If a word appears
// under several keys, the first key that is valid in the context wins.
var keySynonyms = []struct {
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
	{"checks", []string{"check", "health_check", "health_checks", "healthcheck", "healthchecks"}},
	{"http", []string{"url", "https", "http_get", "httpget"}},
	{"tcp", []string{"tcp_check", "tcpsocket"}},
	{"command", []string{"exec", "cmd", "script"}},
	{"interval", []string{"inter", "periodseconds"}},
	{"timeout", []string{"timeoutseconds"}},
	{"rise", []string{"successthreshold"}},
	{"fall", []string{"failurethreshold"}},
	{"timing", []string{"profile"}},
	{"start_timeout", []string{"start_time"}},
	{"stop_timeout", []string{"stop_time"}},
}

const customCheckAdvice = "a custom health check is an entry of the group's 'checks:' that begins with 'http', 'tcp' or 'command' " +
	"(docs/how-to/health-checks.md); the 'monitor' key of a resource only sets the interval and the timeout"

// isCustomHealthCheck reports whether f tries to define a custom health check, as other programs allow, rather than
// to set the timing of the built-in check.
func (d *document) isCustomHealthCheck(f field) bool {
	if !slices.Contains([]string{"check", "checks", "health_check", "healthcheck"}, normalizeKey(f.name)) {
		return false
	}
	if s, ok := scalarText(f.val); ok {
		_, err := time.ParseDuration(s)
		return err != nil && !quantityPattern.MatchString(s)
	}
	return !slices.ContainsFunc(mappingKeys(f.val), func(k string) bool { return slices.Contains(d.vocabulary.monitor, k) }) ||
		slices.ContainsFunc(mappingKeys(f.val), func(k string) bool { return closestWord(k, d.vocabulary.monitor) == "" })
}

// normalizeKey converts word to the style of picket's keys: lowercase, with underscores instead of hyphens.
func normalizeKey(word string) string { return strings.ReplaceAll(strings.ToLower(word), "-", "_") }

// resolveSynonym returns the key in known for which word is a synonym or a variant spelling, or "" if there is
// none.
func resolveSynonym(word string, known []string) string {
	word = normalizeKey(word)
	if slices.Contains(known, word) {
		return word
	}
	for _, s := range keySynonyms {
		if slices.Contains(s.words, word) && slices.Contains(known, s.key) {
			return s.key
		}
	}
	return ""
}

// foreignSetting is a setting of another cluster manager that has no directly equivalent key. advice explains
// how to achieve the same effect in picket.
type foreignSetting struct {
	product string
	words   []string
	advice  string
}

var foreignSettings = []foreignSetting{
	{"Pacemaker", []string{"target_role"}, keepStoppedAdvice},
	{"Pacemaker", []string{"meta", "meta_attributes"}, "a group accepts keys such as 'start: false', 'failback: true' or 'restarts: 3 in 10m'"},
	{"Pacemaker", []string{"is_managed", "maintenance_mode"}, "use the command picket group unmanage GROUP instead"},
	{"Pacemaker", []string{"resource_stickiness", "stickiness"}, "a group stays on its node unless it has 'failback: true'"},
	{"Pacemaker", []string{"migration_threshold", "failure_timeout"}, "limit the restarts of a group, as in 'restarts: 3 in 10m'"},
	{"Pacemaker", []string{"location", "prefers", "score"}, "a group lists its nodes in order of preference, as in 'nodes: [node1, node2]'"},
	{"Pacemaker", []string{"promotable", "master", "ms", "master_max", "promoted_max"}, promoteHint},
	{"Pacemaker", []string{"clones", "clone_max", "clone_node_max", "interleave"}, "a service with 'clone: true' runs once on each node of its group"},
	{"Pacemaker", []string{"cidr_netmask"}, "the prefix length follows the address, as in 'ip: 192.168.60.200/24'"},
	{"Pacemaker", []string{"op", "operations"}, "a resource accepts keys such as 'monitor: 10s', 'start_timeout: 1m' or 'stop_timeout: 1m'"},
	{"Pacemaker", []string{"stonith_enabled"}, "fence devices go under 'fence:' of each node, and a group without data can use 'proof: expiry' instead"},
	{"Pacemaker", []string{"no_quorum_policy", "two_node"}, "picket runs no groups without quorum, and a two-node cluster needs a witness"},
	{"keepalived", []string{"priority", "state"}, "a group lists its nodes in order of preference, as in 'nodes: [node1, node2]'"},
	{"keepalived", []string{"nopreempt", "preempt_delay"}, "a group stays on its node unless it has 'failback: true'"},
	{"keepalived", []string{"advert_int"}, "choose a timing profile, such as 'timing: fast'"},
	{"keepalived", []string{"virtual_router_id", "router_id", "unicast_peer", "unicast_src_ip", "authentication", "auth_type", "auth_pass"},
		"picket join sets up the peers and their authentication"},
	{"keepalived", []string{"track_script", "vrrp_script", "track_file"}, "a script is an entry of the group's 'checks:' (docs/how-to/health-checks.md)"},
	{"keepalived", []string{"track_process", "notify_master", "notify_backup", "notify_fault"},
		"a service is a resource of the group, such as '- systemd: haproxy.service', which picket starts, checks and stops"},
	{"keepalived", []string{"track_interface"}, "a group automatically leaves a node if the interface of its virtual IP loses carrier"},
	{"keepalived", []string{"vrrp_instance"}, "a virtual IP is a resource of a group, such as " + ipResourceExample},
}

// findOtherManagerSetting returns the setting of another cluster manager that word names, or nil.
func findOtherManagerSetting(word string) *foreignSetting {
	word = normalizeKey(word)
	if i := slices.IndexFunc(foreignSettings, func(s foreignSetting) bool { return slices.Contains(s.words, word) }); i >= 0 {
		return &foreignSettings[i]
	}
	return nil
}
