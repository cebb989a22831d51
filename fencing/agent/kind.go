package agent

import (
	"fmt"
	"strings"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/agent/known"
	"github.com/picket-ha/picket/fencing/device"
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
