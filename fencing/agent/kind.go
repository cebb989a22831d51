package agent

import (
	"fmt"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/agent/known"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/display"
)

// kindName is the name of this kind in the cluster configuration, in device IDs and in the Raft log.
const kindName = "agent"

// Kind is the kind of fence device that runs a fence agent.
var Kind = device.Kind{
	Name:  kindName,
	ID:    kindName,
	Keys:  keys.Specs(),
	Read:  readEntry,
	About: func(d state.FenceDevice) device.Info { return deviceInfo(decodeOptions(d)) },
	New: func(d state.FenceDevice, use device.Params) device.Device {
		return New(decodeOptions(d), d.Trusted(), use)
	},
}

// decodeOptions returns the options stored in d. If they cannot be decoded, the options are empty and every
// call to the device fails.
func decodeOptions(d state.FenceDevice) (o Options) {
	if d.Other != nil {
		_ = d.Other.DecodeOptions(&o)
		o.Timeout = d.Other.Timeout
	}
	return o
}

// selectorParams lists the parameters other than the plug that select among the machines behind one address: a Redfish system, a
// chained power switch, a server of an HMC, and a UCS organization.
var selectorParams = []string{"systems_uri", "switch", "managed", "suborg"}

func deviceInfo(o Options) device.Info {
	info := device.Info{Host: o.get("ip"), Outlet: o.Port, CheckTime: o.checkTimeout(), Program: true}
	if info.Outlet == "" && known.Finds[o.Agent] != known.ByPort {
		info.Outlet = "the machine of " + string(o.Node)
	}
	for _, name := range selectorParams {
		if value := strings.TrimSuffix(o.get(name), "/"); value != "" {
			if info.Selectors == nil {
				info.Selectors = map[string]string{}
			}
			info.Selectors[name] = value
		}
	}
	all := o.Agent
	for _, p := range o.Params {
		all += " " + p.Name + "=" + p.Value
		if _, ok := secretParamOf(p.Name); ok || p.Name == "identity_file" {
			info.Secrets = append(info.Secrets, p.Value)
		}
	}
	if info.Host == "" { // without an ip parameter, the parameters as a whole identify the device
		info.Host = all
	}
	_, _ = fmt.Sscan(o.get("ipport"), &info.Port)
	return info
}

// readPacemakerAttributes takes the node's port from the pcmk_* attributes and checks that they apply to the
// node. The remaining attributes only control Pacemaker's own behavior, so they are ignored with a warning.
func (r *entryReader) readPacemakerAttributes() {
	for _, f := range r.pacemakerFields {
		v, ok := r.e.Text(f, f.Name, "its value")
		if !ok {
			continue
		}
		switch f.Name {
		case "pcmk_host_map":
			port, found := known.ParseHostMap(v)[string(r.node)]
			switch {
			case r.o.Port != "":
			case !found:
				r.e.Fail(f.Pos(), "write 'port: ...'", "pcmk_host_map has no port for %s", r.node)
			default:
				r.o.Port = port
				r.e.Warn(f.Key, "write 'port: "+clusterfile.Clip(port)+"' instead", "%s was used to find the port of %s", f.Name, r.node)
			}
		case "pcmk_host_list":
			if hosts := strings.FieldsFunc(v, isSeparator); !slices.Contains(hosts, string(r.node)) {
				r.e.Fail(f.Pos(), "list the device under the node that it controls", "pcmk_host_list does not include %s", r.node)
				continue
			}
			r.e.Warn(f.Key, "remove it", "%s is ignored, because a fence device is listed under the node that it controls", f.Name)
		case "pcmk_host_argument":
			if known.Renamed[v] != "plug" && v != "plug" && v != "none" {
				r.e.Fail(f.Pos(), "set the named parameter to its value for "+string(r.node)+", and remove pcmk_host_argument",
					"pcmk_host_argument '%s' is not supported", clusterfile.Clip(v))
			}
		default:
			fix := "remove it"
			if strings.HasSuffix(f.Name, "_timeout") {
				fix = "set 'timeout: ...' next to 'agent' if a power operation takes longer than the agent's own timeouts allow"
			}
			r.e.Warn(f.Key, fix, "%s is ignored, because it is specific to Pacemaker", clusterfile.Clip(f.Name))
		}
	}
}

func isSeparator(c rune) bool { return strings.ContainsRune(" ,;\t", c) }

// suggestAgentEntry converts a pcs or crm command, or its output, to the equivalent configuration entry, and
// returns it as a hint. It replaces secrets with references to a file.
func suggestAgentEntry(words []string, node ids.Node) string {
	name, params := "fence_NAME", []string{}
	for _, w := range words {
		w = strings.TrimPrefix(w, "stonith:")
		k, v, pair := strings.Cut(w, "=")
		switch {
		case !pair && agentNamePattern.MatchString(w):
			name = w
		case !pair || strings.HasPrefix(k, "pcmk_") || !paramNamePattern.MatchString(k):
		case known.Refused[k] != "" || known.Refused[known.Renamed[k]] != "" || known.Dropped[k] != "":
		case known.IsSecret(k):
			params = append(params, k+"_file: /etc/picket/"+string(node)+".pass")
		default:
			if v = strings.Trim(v, `"'`); strings.ContainsAny(v, `,:#{}[]&*!|>%@"'`) || v == "" {
				v = "'" + strings.ReplaceAll(v, "'", "''") + "'"
			}
			params = append(params, k+": "+v)
		}
	}
	return "write {agent: " + name + ", params: {" + display.Inline(strings.Join(params, ", ")) + "}}"
}
