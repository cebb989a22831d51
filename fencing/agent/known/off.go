package known

import (
	"fmt"
	"time"
)

// OffSemantics describes what an agent's "off" status may mean other than that the machine is down. The zero
// value means that "off" always proves that the machine is down.
type OffSemantics struct {
	// MayRun is true if the machine may still be running, either on another host or in a state that the agent
	// reports as off.
	MayRun bool
	// MemoryKept is true if the machine may be suspended, so that it continues from its saved memory when it is
	// resumed.
	MemoryKept bool
	// MayBeMissing is true if the outlet or machine may not exist.
	MayBeMissing bool
	// MayBeStale is true if the device may have restarted and may not know the real state yet.
	MayBeStale bool
	// StillOnFor is how long the machine may keep running after the agent first reports it as off.
	StillOnFor time.Duration
	// SkipsStatus is true if the agent does not read the status before it sends a command, so that it reports
	// success for a machine that is already off.
	SkipsStatus bool
	// SuspendedList, if set, is a query that lists exactly the suspended machines.
	SuspendedList ListQuery
}

// ListQuery specifies a run of the list action: the agent to run, and a parameter to pass in addition to the
// device's own.
type ListQuery struct{ Agent, Param string }

// vmwareSuspendedQuery lists the suspended machines through vCenter's REST API, which knows the same machines
// as its SOAP API.
var vmwareSuspendedQuery = ListQuery{"fence_vmware_rest", "filter=filter.power_states=SUSPENDED"}

// powerButtonHoldTime is the longest time for which OpenBMC holds a machine's power button, while Redfish
// already reports the machine as off. It is the largest ForceOffPulseMs of any board (see getHostState and
// config/ in x86-power-control). Agents that query Redfish, directly or possibly through a server, have no
// better information.
const powerButtonHoldTime = 30 * time.Second

// OffSemanticsOf returns what the agent's "off" status may mean. For an agent that is not in [Offs], it assumes
// the worst.
func OffSemanticsOf(agent string) OffSemantics {
	if o, ok := Offs[agent]; ok {
		return o
	}
	return OffSemantics{MayRun: true, SkipsStatus: true}
}

// Better maps agents with an ambiguous "off" status to the built-in kind of device that can resolve the
// ambiguity.
var Better = map[string]string{
	"fence_pve":   "'proxmox: https://HOST:8006'",
	"fence_virsh": "'libvirt: qemu+ssh://USER@HOST/system'",
	"fence_virt":  "'libvirt: qemu+tls://HOST/system'",
	"fence_xvm":   "'libvirt: qemu+tls://HOST/system'",
}

// Offs gives the meaning of "off" for each usable agent of fence-virt and of fence-agents, from 4.12.1 to the
// version in off.go. Each entry is based on the agent's source code, namely the function
// that reads the power status. docs/reference/fence-devices.md contains the same table.
var Offs = map[string]OffSemantics{
	// The platform that runs the machine has stopped it, and "off" means only that state. A guest that
	// hibernates on its own counts as off, like any other machine that does so.
	"fence_aliyun":        {}, // Stopped
	"fence_aws":           {}, // stopped
	"fence_aws_cli":       {}, // stopped, terminated; this agent is in examples/floating-ip
	"fence_azure_arm":     {}, // stopped, deallocated
	"fence_gce":           {}, // TERMINATED
	"fence_hetzner_cloud": {}, // off
	"fence_ibm_powervs":   {}, // SHUTOFF
	"fence_ibm_vpc":       {}, // stopped
	"fence_openstack":     {}, // SHUTOFF
	"fence_xenapi":        {}, // Halted, across the whole pool

	// An outlet or a board has no power. The agent reports an error for one that does not exist.
	"fence_alom":           {MayBeStale: true},
	"fence_amt_ws":         {MayBeStale: true}, // only S5
	"fence_apc":            {MayBeStale: true},
	"fence_bladecenter":    {MayBeStale: true},
	"fence_cdu":            {MayBeStale: true},
	"fence_cyberpower_ssh": {MayBeStale: true},
	"fence_docker":         {MayBeStale: true},
	"fence_drac":           {MayBeStale: true},
	"fence_drac5":          {MayBeStale: true},
	"fence_eaton_snmp":     {MayBeStale: true},
	"fence_eaton_ssh":      {MayBeStale: true},
	"fence_eps":            {MayBeStale: true},
	"fence_hds_cb":         {MayBeStale: true},
	"fence_hpblade":        {MayBeStale: true},
	"fence_ilo":            {MayBeStale: true},
	"fence_ilo2":           {MayBeStale: true},
	"fence_ilo_moonshot":   {MayBeStale: true},
	"fence_ilo_mp":         {MayBeStale: true},
	"fence_ilo_ssh":        {MayBeStale: true},
	"fence_ilo3_ssh":       {MayBeStale: true},
	"fence_ilo4_ssh":       {MayBeStale: true},
	"fence_ilo5_ssh":       {MayBeStale: true},
	"fence_ironic":         {MayBeStale: true, StillOnFor: powerButtonHoldTime},
	"fence_lindypdu":       {MayBeStale: true},
	"fence_netio":          {MayBeStale: true},
	"fence_powerman":       {MayBeStale: true, StillOnFor: powerButtonHoldTime},
	"fence_raritan":        {MayBeStale: true},
	"fence_raritan_px3":    {MayBeStale: true},
	"fence_redfish":        {MayBeStale: true, StillOnFor: powerButtonHoldTime},
	"fence_rsa":            {MayBeStale: true},
	"fence_rsb":            {MayBeStale: true},
	"fence_shelly_gen2":    {MayBeStale: true},
	"fence_wti":            {MayBeStale: true},

	// As above, but the agent treats every response other than "on" as "off", including SNMP errors and
	// "unknown".
	"fence_apc_snmp":       {MayBeStale: true, MayBeMissing: true},
	"fence_emerson":        {MayBeStale: true, MayBeMissing: true},
	"fence_ibmblade":       {MayBeStale: true, MayBeMissing: true},
	"fence_intelmodular":   {MayBeStale: true, MayBeMissing: true},
	"fence_ipdu":           {MayBeStale: true, MayBeMissing: true},
	"fence_tripplite_snmp": {MayBeStale: true, MayBeMissing: true},
	"fence_rhevm":          {MayBeMissing: true}, // a response without a state is off; suspended is on

	// These agents also report a suspended machine as off.
	"fence_amt":           {MemoryKept: true, MayBeStale: true},                    // any state but S0
	"fence_nutanix_ahv":   {MemoryKept: true},                                      // OFF, PAUSED
	"fence_ovm":           {MemoryKept: true},                                      // STOPPED, SUSPENDED
	"fence_pve":           {MemoryKept: true},                                      // stopped, which includes hibernated
	"fence_vmware_rest":   {MemoryKept: true, SuspendedList: vmwareSuspendedQuery}, // POWERED_OFF, SUSPENDED
	"fence_vmware_soap":   {MemoryKept: true, SuspendedList: vmwareSuspendedQuery}, // any state but poweredOn
	"fence_vmware_vcloud": {MemoryKept: true},                                      // 8, 3 (suspended)

	// These agents report off whenever one host or manager does not see the machine running.
	"fence_cisco_ucs": {MayRun: true},                    // any state but on, including unknown and a blade in the wrong slot
	"fence_ecloud":    {MayRun: true},                    // any state but online, including unknown states
	"fence_ibmz":      {MayRun: true},                    // any state but active, including degraded and no contact
	"fence_kubevirt":  {MayRun: true},                    // no known instance, but one on an isolated host may be running
	"fence_ldom":      {MayRun: true},                    // bound, which is also the state on a migration target
	"fence_lpar":      {MayRun: true},                    // all but four states, including Not Available and Migrating
	"fence_skalar":    {MayRun: true},                    // includes NODE_OFFLINE and STARTING
	"fence_vbox":      {MayRun: true},                    // not in runningvms, including saved and teleported machines
	"fence_virsh":     {MayRun: true},                    // all but five states, including migrated, saved and pmsuspended
	"fence_virt":      {MayRun: true, SkipsStatus: true}, // shut off (also after a migration), or unknown to the agent
	"fence_xvm":       {MayRun: true, SkipsStatus: true},
	"fence_zvmip":     {MayRun: true}, // not active on this member of the z/VM cluster
}

// The newest release of fence-agents whose source Offs describes.
const newestMajor, newestMinor = 4, 17

// EarlyOff identifies the versions of an agent that report "off" while the machine is still running, even after their own command.
type EarlyOff struct {
	// Param is a parameter that appeared together with that behavior. Distributions backport such changes without a new version number.
	Param       string
	Why, Advice string
}

// EarlyOffs lists those versions by agent. picket does not use them.
var EarlyOffs = map[string]EarlyOff{
	"fence_aws": {"identity_method", "of this version reports an instance that is still stopping as off", "use fence_aws_cli from examples/floating-ip"},
}

// DependsOnVersion reports whether picket relies on the source of the agent, and that source is part of fence-agents.
func DependsOnVersion(agent string) bool {
	return !OffSemanticsOf(agent).MayRun && agent != "fence_aws_cli"
}

// UnknownVersion returns a warning if Offs may not describe an agent that prints version for --version, and otherwise "".
func UnknownVersion(version string) string {
	var major, minor int
	what := "does not report its version"
	if _, err := fmt.Sscanf(version, "%d.%d", &major, &minor); err == nil {
		if major < newestMajor || major == newestMajor && minor <= newestMinor {
			return ""
		}
		what = fmt.Sprintf("has version %d.%d", major, minor)
	}
	return fmt.Sprintf("%s, and picket knows what \"off\" means only up to version %d.%d, so a machine that is already off must be confirmed manually",
		what, newestMajor, newestMinor)
}
