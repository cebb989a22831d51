package known

// LookupMethod is how an agent can tell which machine it switches.
type LookupMethod int

// The ways, from worst to best.
const (
	ByPort  LookupMethod = iota // not at all: it switches what the operator writes
	ByUUID                      // a machine's UUID serves as its port
	ByList                      // its list names machines with their UUIDs
	ByAlias                     // the same, and its port is the name that stands behind the UUID
)

// Finds are agents that can tell, as of fence-agents 4.12.1 (its files in /usr/sbin) and fence-virt 4.12.1.
var Finds = map[string]LookupMethod{
	"fence_virsh":       ByUUID, // get_name_or_uuid: 'virsh domstate' takes either
	"fence_vbox":        ByList, // get_outlets_status: "name" {uuid}
	"fence_vmware_soap": ByList, // process_results: name, config.uuid
	"fence_openstack":   ByList, // get_nodes_list: the instance's id is its UUID
	"fence_virt":        ByList, // prints name, uuid, state
	"fence_xvm":         ByList,
	"fence_xenapi":      ByAlias, // get_outlet_list: uuid, name; return_vm_reference wants the name
}
