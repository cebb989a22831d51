package keepalived

import "github.com/picket-ha/picket/internal/importer/convert"

// Reasons why keywords have no equivalent in picket.
const (
	reasonVRRP       = "picket does not use VRRP; its nodes exchange encrypted messages on UDP and TCP port 6940"
	reasonGARP       = "picket announces a virtual IP when it adds it, and then every 10 s (see 'refresh' of the address)"
	reasonAlerts     = "'alerts' in the cluster configuration sets the recipients, and 'severity' selects the alerts (docs/how-to/monitoring.md)"
	reasonSMTP       = "picket identifies itself to the mail server by its host name, and retries delivery for 6 h"
	reasonEvents     = "'picket events --follow --json' reports every change in order"
	reasonScheduling = "picket manages its own scheduling priority, memory locking and CPU affinity (docs/timing.md)"
	reasonSNMP       = "picket does not support SNMP; 'picket metrics' provides Prometheus metrics"
	reasonFirewall   = "picket does not add firewall rules, so the node that has a virtual IP accepts traffic for it"
	reasonInternal   = "this setting controls keepalived's own processes and files"
	reasonVMAC       = "a virtual IP uses the MAC address of its interface, and picket notifies neighbors when it moves; for a " +
		"separate MAC address, create a macvlan in your network configuration and use it as 'interface'"
	reasonLVS           = "this setting controls LVS, which picket does not manage"
	reasonLinkState     = "picket uses the link state that the kernel reports"
	reasonScriptUser    = "picket runs notify programs as root, and a check's script as its user or the script_user if no other user can modify it"
	reasonStaticAddress = "picket manages only the addresses that belong to a group"
	staticNetworkRemedy = "add it to the node's own network configuration (systemd-networkd or ifupdown)"
	reasonIgnored       = "keepalived ignores this setting"
)

// knownKeywords maps each block type ("" for the top level) to its keywords, and each keyword to the reason why
// it has no equivalent. The reason is "" for keywords that the importer handles. The table includes the
// keywords of older versions (see install_keyword in keepalived 0.5 to 2.4).
var knownKeywords = map[string]map[string]string{
	"": convert.ReasonsByKeyword("", `global_defs vrrp_instance vrrp_sync_group vrrp_script vrrp_track_process track_file vrrp_track_file
		bfd_instance virtual_server virtual_server_group SSL static_ipaddress static_routes static_rules`,
		reasonLinkState, "linkbeat_use_polling linkbeat_interfaces",
		"'damping' in 'connectivity' sets how long a difference must last before a group moves", "interface_up_down_delays",
		reasonGARP, "garp_group", staticNetworkRemedy, "track_group",
		reasonInternal, "net_namespace net_namespace_ipvs namespace_with_ipsets instance use_pid_dir child_wait_time",
		reasonLVS, "real_server_group local_address_group"),
	"global_defs": convert.ReasonsByKeyword("", `router_id lvs_id default_interface vrrp_strict startup_script shutdown_script vrrp_version
		notification_email notification_email_from smtp_server`,
		reasonAlerts, "smtp_alert smtp_alert_vrrp smtp_alert_checker no_email_faults no_checker_emails",
		reasonSMTP, "smtp_helo_name smtp_connect_timeout",
		reasonGARP, `vrrp_garp_master_delay vrrp_garp_master_repeat vrrp_garp_master_refresh vrrp_garp_master_refresh_repeat
		vrrp_garp_lower_prio_delay vrrp_garp_lower_prio_repeat vrrp_garp_interval vrrp_gna_interval vrrp_min_garp
		vrrp_garp_extra_if vrrp_vmac_garp_intvl`,
		reasonVRRP, `vrrp_mcast_group4 vrrp_mcast_group6 vrrp_lower_prio_no_advert vrrp_higher_prio_send_advert
		vrrp_check_unicast_src vrrp_skip_check_adv_addr vrrp_down_timer_adverts v3_checksum_as_v2 log_unknown_vrids
		vrrp_owner_ignore_adverts disable_local_igmp vrrp_rx_bufs_policy vrrp_rx_bufs_multiplier`,
		"a setting such as 'heartbeat: {initial_dead: 30s}' sets how long picket waits for nodes that have not been seen since startup",
		"vrrp_startup_delay vrrp_delay_after_boot",
		reasonEvents, `notify_fifo notify_fifo_script vrrp_notify_fifo vrrp_notify_fifo_script vrrp_notify_priority_changes
		fifo_write_vrrp_states_on_reload`,
		reasonScheduling, `vrrp_priority vrrp_no_swap vrrp_rt_priority vrrp_cpu_affinity vrrp_rlimit_rttime vrrp_rlimit_rtime
		checker_priority checker_no_swap checker_rt_priority checker_cpu_affinity checker_rlimit_rttime
		checker_rlimit_rtime bfd_priority bfd_no_swap bfd_rt_priority bfd_cpu_affinity bfd_rlimit_rttime
		bfd_rlimit_rtime max_auto_priority min_auto_priority_delay`,
		reasonSNMP, `snmp_socket enable_traps enable_snmp_vrrp enable_snmp_keepalived enable_snmp_rfc enable_snmp_rfcv2
		enable_snmp_rfcv3 enable_snmp_checker snmp_vs_stats_update_interval snmp_rs_stats_update_interval`,
		reasonFirewall, "vrrp_iptables vrrp_ipsets nftables nftables_priority nftables_ifindex nftables_counters",
		reasonVMAC, "vmac_prefix vmac_addr_prefix", reasonScriptUser, "script_user enable_script_security set_supplementary_groups",
		reasonLVS, `lvs_sync_daemon lvs_timeouts lvs_flush lvs_flush_on_stop lvs_flush_onstop lvs_notify_fifo
		lvs_notify_fifo_script nftables_ipvs nftables_ipvs_priority nftables_ipvs_start_fwmark rs_init_notifies
		checker_log_all_failures lvs_netlink_cmd_rcv_bufs lvs_netlink_cmd_rcv_bufs_force lvs_netlink_monitor_rcv_bufs
		lvs_netlink_monitor_rcv_bufs_force`,
		reasonInternal, `process_names process_name vrrp_process_name checker_process_name lvs_process_name bfd_process_name
		use_symlink_paths startup_script_timeout shutdown_script_timeout dynamic_interfaces enable_dbus dbus_service_name
		dbus_no_interface_name vrrp_netlink_cmd_rcv_bufs vrrp_netlink_cmd_rcv_bufs_force vrrp_netlink_monitor_rcv_bufs
		vrrp_netlink_monitor_rcv_bufs_force process_monitor_rcv_bufs process_monitor_rcv_bufs_force umask random_seed
		reload_check_config reload_time_file reload_repeat reload_file include_check config_save_dir tmp_config_directory
		data_use_instance json_version iproute_usr_dir iproute_etc_dir state_dump_file stats_dump_file json_dump_file
		plugin_dir`),
	"vrrp_instance": convert.ReasonsByKeyword("", `state interface priority virtual_router_id advert_int authentication auth_type auth_pass
		auth_hmac virtual_ipaddress virtual_ipaddress_excluded virtual_routes virtual_rules nopreempt preempt
		preempt_delay unicast_src_ip mcast_src_ip unicast_peer track_interface track_script track_process track_file
		track_bfd notify_master notify_backup notify_fault notify_stop notify version strict_mode`,
		reasonVRRP, `mcast_dst_ip track_src_ip check_unicast_src unicast_fault_no_peer unicast_ttl old_unicast_checksum
		lower_prio_no_advert higher_prio_send_advert skip_check_adv_addr down_timer_adverts owner_ignore_adverts
		v3_checksum_as_v2 kernel_rx_buf_size native_ipv6 timer_expired_backup thread_timer_expired`,
		reasonGARP, `garp_master_delay garp_master_repeat garp_master_refresh garp_master_refresh_repeat garp_lower_prio_delay
		garp_lower_prio_repeat garp_extra_if vmac_garp_intvl`,
		reasonVMAC, "use_vmac use_vmac_addr vmac_xmit_base use_ipvlan", reasonFirewall, "accept no_accept", reasonAlerts, "smtp_alert",
		"picket always monitors the link state of an interface that has a virtual IP",
		"dont_track_primary", reasonLinkState, "linkbeat_use_polling",
		reasonEvents, "notify_deleted notify_master_rx_lower_pri notify_priority_changes",
		"picket handles this automatically", "promote_secondaries",
		"picket uses only the node's default network namespace and routing domain",
		"vrf", reasonIgnored, "debug", reasonStaticAddress, "no_virtual_ipaddress",
		reasonLVS, "lvs_sync_daemon_interface lvs_sync_daemon_inteface"),
	"vrrp_sync_group": convert.ReasonsByKeyword("", `group track_interface track_script track_process track_file track_bfd notify_master
		notify_backup notify_fault notify_stop notify`, reasonAlerts, "smtp_alert", reasonEvents, "notify_deleted notify_priority_changes",
		"all resources of a picket group always run on the same node", "global_tracking sync_group_tracking_weight"),
	"vrrp_script": convert.ReasonsByKeyword("", "script interval timeout weight rise fall user",
		"a health check must always succeed before the virtual IP is added", "init_fail"),
	"vrrp_track_process": convert.ReasonsByKeyword("", "process weight quorum quorum_max", reasonProcessMatch, "full_command param_match",
		"systemd reports when a service is ready and when it has exited", "delay terminate_delay fork_delay"),
	"track_file": convert.ReasonsByKeyword("", "file weight init_file"),
	"bfd_instance": convert.ReasonsByKeyword("", "neighbor_ip neighbour_ip weight", reasonBFD, `source_ip min_rx min_tx idle_tx multiplier passive ttl
		hoplimit max_hops multihop vrrp checker`),
}

// keywordLoss describes the effect of not importing a keyword, and the remedy.
type keywordLoss struct{ effect, fix string }

// keywordLosses holds the keywords without an equivalent whose omission counts as a loss.
var keywordLosses = map[string]keywordLoss{
	"net_namespace":           otherNetworkLoss,
	"vrf":                     otherNetworkLoss,
	"notify_fifo_script":      fifoScriptLoss,
	"vrrp_notify_fifo_script": fifoScriptLoss,
}

var (
	otherNetworkLoss = keywordLoss{
		"the virtual IPs were in a separate network namespace or VRF, but picket uses only the node's default one",
		"check that the groups' interfaces are available there and that clients can reach the virtual IPs",
	}
	fifoScriptLoss = keywordLoss{"picket does not run this program, which received every state change", reasonEvents}
)

const (
	reasonProcessMatch = "the check only tests the name of a process"
	reasonBFD          = "'connectivity' uses ICMP echo requests and has its own timing settings"
)

// acceptKeyword reports whether the importer handles the keyword of e in the given block type. If it does not,
// acceptKeyword records the reason.
func (im *importer) acceptKeyword(block string, e *entry) bool {
	why, ok := knownKeywords[block][e.key()]
	if !ok && block != "" && im.failIfUnclosed(e, block) {
		return false
	}
	if e.take(0); !ok {
		e.markReported()
		in, fix := "at the top level", "check for a missing brace or quote before it"
		if block != "" {
			in = "in " + block
		}
		for _, b := range []string{"vrrp_instance", "global_defs", "vrrp_script", "vrrp_sync_group"} {
			if _, there := knownKeywords[b][e.key()]; there {
				fix = "move it into " + b
				break
			}
		}
		im.noteDropped(e.at, fix, "%s is not a valid keyword %s, so keepalived also ignores it", printable(e.key()), in)
		return false
	}
	if why == "" {
		return true
	}
	if l, ok := keywordLosses[e.key()]; ok {
		im.noteLost(e.at, l.fix, "'%s': %s", e, l.effect)
		e.markReported()
		return false
	}
	im.reportDroppedEntry(e, why)
	return false
}

// failIfUnclosed records an error and returns true if e is a top-level block that appears inside another block.
// In that case a closing brace is missing, and keepalived ignores everything up to the next matching one.
func (im *importer) failIfUnclosed(e *entry, block string) bool {
	_, top := knownKeywords[""][e.key()]
	if top = top && e.hasBlock; top {
		im.fail(e.at, "add the missing '}' at the end of the preceding block",
			"%s is inside %s, where keepalived does not recognize it", printable(e.text), block)
	}
	return top
}
