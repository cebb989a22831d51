package known

import "time"

// OffSemantics is what an agent's "off" may mean besides a dead machine. If nothing is set it means a dead machine only.
type OffSemantics struct {
	// MayRun says that the machine may run, on another host or in a state that the agent takes for off.
	MayRun bool
	// MemoryKept says that its memory may be kept, and go on when somebody resumes it.
	MemoryKept bool
	// MayBeMissing says that there may be no such outlet or machine.
	MayBeMissing bool
	// MayBeStale says that the device may have been restarted, and not know yet.
	MayBeStale bool
	// StillOnFor is for how long a machine may run on after the agent calls it off.
	StillOnFor time.Duration
	// SkipsStatus says that the agent does not read the status before it sends: it reports success for a machine that
	// is off already.
	SkipsStatus bool
	// SuspendedList is how to list the machines whose memory is kept, and no others.
	SuspendedList ListQuery
}

// ListQuery is how to ask for a list: which agent, with which parameter besides those of the device.
type ListQuery struct{ Agent, Param string }

// vmwareSuspendedQuery asks vCenter's REST interface, which knows the machines that its SOAP interface knows.
var vmwareSuspendedQuery = ListQuery{"fence_vmware_rest", "filter=filter.power_states=SUSPENDED"}

// powerButtonHoldTime is for how long OpenBMC holds the power button of a machine that Redfish calls off from the first moment:
// the longest ForceOffPulseMs of its boards (getHostState and config/ of x86-power-control). Agents that ask Redfish
// themselves, or a server that may, know no more than that.
const powerButtonHoldTime = 30 * time.Second

// OffSemanticsOf returns what the "off" of an agent may mean. One that is not in the table may mean anything.
func OffSemanticsOf(agent string) OffSemantics {
	if o, ok := Offs[agent]; ok {
		return o
	}
	return OffSemantics{MayRun: true, SkipsStatus: true}
}

// Better is the kind of device that can tell what the "off" of an agent leaves open.
var Better = map[string]string{
	"fence_pve":   "'proxmox: https://HOST:8006'",
	"fence_virsh": "'libvirt: qemu+ssh://USER@HOST/system'",
	"fence_virt":  "'libvirt: qemu+tls://HOST/system'",
	"fence_xvm":   "'libvirt: qemu+tls://HOST/system'",
}

// Offs are the agents of fence-agents and fence-virt 4.12.1 that can be used, and newer ones of its main branch, each
// read at its source: the function that reads the power status. docs/reference/fence-devices.md has the same table.
var Offs = map[string]OffSemantics{
	// The one who runs the machine has ended it, and "off" is the name of that state alone. A guest that hibernates by
	// itself is off like any machine that does.
	"fence_aliyun":        {}, // Stopped
	"fence_aws":           {}, // stopped
	"fence_azure_arm":     {}, // stopped, deallocated
	"fence_gce":           {}, // TERMINATED
	"fence_hetzner_cloud": {}, // off
	"fence_ibm_powervs":   {}, // SHUTOFF
	"fence_ibm_vpc":       {}, // stopped
	"fence_openstack":     {}, // SHUTOFF
	"fence_xenapi":        {}, // Halted, of the whole pool

	// An outlet or a board has no power. One that does not exist is an error.
	"fence_alom":           {MayBeStale: true},
	"fence_amt_ws":         {MayBeStale: true}, // S5 alone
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

	// The same, but whatever the answer is, it is "off" unless it is the word for on: an error of SNMP, and "unknown",
	// too.
	"fence_apc_snmp":       {MayBeStale: true, MayBeMissing: true},
	"fence_emerson":        {MayBeStale: true, MayBeMissing: true},
	"fence_ibmblade":       {MayBeStale: true, MayBeMissing: true},
	"fence_intelmodular":   {MayBeStale: true, MayBeMissing: true},
	"fence_ipdu":           {MayBeStale: true, MayBeMissing: true},
	"fence_tripplite_snmp": {MayBeStale: true, MayBeMissing: true},
	"fence_rhevm":          {MayBeMissing: true}, // an answer without a state is off; suspended is on

	// A machine that was suspended is off, too.
	"fence_amt":           {MemoryKept: true, MayBeStale: true},                    // all but S0
	"fence_nutanix_ahv":   {MemoryKept: true},                                      // OFF, PAUSED
	"fence_ovm":           {MemoryKept: true},                                      // STOPPED, SUSPENDED
	"fence_pve":           {MemoryKept: true},                                      // stopped: hibernated, too
	"fence_vmware_rest":   {MemoryKept: true, SuspendedList: vmwareSuspendedQuery}, // POWERED_OFF, SUSPENDED
	"fence_vmware_soap":   {MemoryKept: true, SuspendedList: vmwareSuspendedQuery}, // all but poweredOn
	"fence_vmware_vcloud": {MemoryKept: true},                                      // 8, 3 (suspended)

	// Off is what one host, or one manager, cannot see run.
	"fence_cisco_ucs": {MayRun: true},                    // all but on: also unknown, and a blade in another's place
	"fence_ecloud":    {MayRun: true},                    // all that is not online, also what is not known
	"fence_ibmz":      {MayRun: true},                    // all but active: also degraded, and no contact
	"fence_kubevirt":  {MayRun: true},                    // no instance is known: one whose host is cut off may run
	"fence_ldom":      {MayRun: true},                    // bound: also where it moves to
	"fence_lpar":      {MayRun: true},                    // all but four states: also Not Available, Migrating
	"fence_skalar":    {MayRun: true},                    // also NODE_OFFLINE, STARTING
	"fence_vbox":      {MayRun: true},                    // not among runningvms: also saved, and teleported to another host
	"fence_virsh":     {MayRun: true},                    // all but five states: also migrated, saved, pmsuspended
	"fence_virt":      {MayRun: true, SkipsStatus: true}, // shut off, also by a migration; a machine that it does not know
	"fence_xvm":       {MayRun: true, SkipsStatus: true},
	"fence_zvmip":     {MayRun: true}, // not active on this member of its cluster
}
