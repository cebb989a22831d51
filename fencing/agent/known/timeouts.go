package known

// Usual holds the default timeouts of agents, in seconds, which apply unless the operator or the agent
// overrides them (see all_opt in fencing.py). login_timeout limits the login and shell_timeout the wait for a
// response. power_wait is a pause after a power command. power_timeout limits the wait for the machine to
// change state, during which the agent polls every stonith_status_sleep.
var Usual = map[string]int{
	"login_timeout": 5, "shell_timeout": 3, "power_wait": 0, "power_timeout": 20, "stonith_status_sleep": 1,
}

// Times holds the timeouts of the agents in [Offs] that override the defaults in [Usual].
var Times = map[string]map[string]int{
	"fence_aliyun":        {"power_timeout": 60},
	"fence_aws":           {"power_timeout": 60},
	"fence_aws_cli":       {"power_timeout": 60},
	"fence_azure_arm":     {"power_timeout": 150},
	"fence_bladecenter":   {"power_wait": 10},
	"fence_eaton_snmp":    {"power_wait": 2},
	"fence_emerson":       {"power_wait": 5},
	"fence_gce":           {"power_timeout": 60},
	"fence_hds_cb":        {"power_wait": 5},
	"fence_hetzner_cloud": {"shell_timeout": 5, "power_wait": 5},
	"fence_hpblade":       {"login_timeout": 10},
	"fence_ibm_powervs":   {"shell_timeout": 500, "power_wait": 1, "power_timeout": 30, "stonith_status_sleep": 2},
	"fence_ibm_vpc":       {"shell_timeout": 15, "power_wait": 1, "power_timeout": 30},
	"fence_ibmz":          {"power_timeout": 300},
	"fence_ilo":           {"login_timeout": 10},
	"fence_ilo2":          {"login_timeout": 10},
	"fence_ilo3_ssh":      {"power_wait": 5},
	"fence_ilo4_ssh":      {"power_wait": 5},
	"fence_ilo5_ssh":      {"power_wait": 5},
	"fence_ilo_mp":        {"power_wait": 5},
	"fence_ilo_ssh":       {"power_wait": 5},
	"fence_kubevirt":      {"power_timeout": 40},
	"fence_lpar":          {"login_timeout": 15},
	"fence_nutanix_ahv":   {"power_timeout": 60},
	"fence_openstack":     {"power_timeout": 60},
	"fence_powerman":      {"power_wait": 3},
	"fence_raritan_px3":   {"shell_timeout": 8},
	"fence_rhevm":         {"shell_timeout": 5, "power_wait": 1},
	"fence_rsa":           {"login_timeout": 10},
	"fence_shelly_gen2":   {"shell_timeout": 5, "power_wait": 1},
	"fence_virt":          {"timeout": 30},
	"fence_vmware_rest":   {"shell_timeout": 5, "power_wait": 1},
	"fence_vmware_vcloud": {"shell_timeout": 5, "power_wait": 1},
	"fence_wti":           {"login_timeout": 10},
	"fence_xvm":           {"timeout": 30},
	"fence_zvmip":         {"shell_timeout": 5},
}
