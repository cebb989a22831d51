package known

// LookupMethod is the way in which an agent can identify the machine that it controls.
type LookupMethod int

// The lookup methods, from weakest to strongest.
const (
	ByPort  LookupMethod = iota // no identification: the agent uses the configured port
	ByUUID                      // the agent accepts a machine's UUID as the port
	ByList                      // the agent's list action prints machines with their UUIDs
	ByAlias                     // like ByList, but the port is the name that follows the UUID
)

// Finds maps each agent that can identify a machine to its lookup method. All other agents use ByPort. The
// table reflects fence-agents 4.12.1 (the files in /usr/sbin) and fence-virt 4.12.1.
var Finds = map[string]LookupMethod{
	"fence_virsh":       ByUUID, // get_name_or_uuid: 'virsh domstate' accepts either
	"fence_vbox":        ByList, // get_outlets_status: "name" {uuid}
	"fence_vmware_soap": ByList, // process_results: name, config.uuid
	"fence_openstack":   ByList, // get_nodes_list: the instance ID is its UUID
	"fence_virt":        ByList, // prints name, uuid, state
	"fence_xvm":         ByList,
	"fence_xenapi":      ByAlias, // get_outlet_list: uuid, name; return_vm_reference needs the name
}
