package ipmi

import (
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/schema"
)

// Kind is the kind of fence device that controls a BMC through IPMI.
var Kind = device.Kind{
	Name: "ipmitool",
	ID:   "ipmi",
	Keys: keys.Specs(),
	Read: readEntry,
	About: func(d state.FenceDevice) device.Info {
		is := device.Info{Host: d.IPMI.Host, Port: d.IPMI.Port, PasswordEnv: d.IPMI.PasswordEnv}
		if f := d.IPMI.PasswordFile; f != "" {
			is.Secrets = []string{f}
		}
		return is
	},
	New: func(d state.FenceDevice, use device.Params) device.Device { return New(*d.IPMI, use) },
}

// entry holds the keys of an ipmitool entry.
type entry struct{ isTrusted bool }

var keys = clusterfile.Keys[entry]{
	{
		Name: "ipmitool", Default: clusterfile.Required,
		Doc:   "An IPMI BMC, given by the options of ipmitool: `-I lanplus -H HOST -U USER -f PASSWORD_FILE`.",
		Value: clusterfile.Deferred[entry](schema.Pattern(`-H`, "options such as -I lanplus -H 10.20.30.101 -U picket -f /etc/picket/node1.bmc")),
	},
	device.IdentityKey(func(r *entry, v bool) { r.isTrusted = v }),
}

// readEntry parses an ipmitool entry of the cluster configuration into d. It implements Kind.Read.
func readEntry(e *clusterfile.Entry, node ids.Node, d *state.FenceDevice) (in device.InlineSecret) {
	var r entry
	if f, ok := keys.Read(e, &r)["ipmitool"]; ok {
		d.IPMI, in = readOptions(e, node, f)
	}
	if !e.Bad() && d.IPMI != nil && r.isTrusted {
		d.IPMI.TrustIdentity = true
		e.Warn(e.At, "use this setting only if the BMC reports a GUID that differs from the machine's UUID",
			"the identity of %s is trusted, not verified", e.What)
	}
	return in
}

// readOptions parses the ipmitool option string in f. It returns nil options if the string is invalid.
func readOptions(e *clusterfile.Entry, node ids.Node, f clusterfile.Field) (*state.IPMIOpts, device.InlineSecret) {
	s, ok := e.Text(f, "ipmitool",
		"an option string such as -I lanplus -H 10.20.30.101 -U admin -f /etc/picket/node1.bmc")
	if !ok {
		return nil, device.InlineSecret{}
	}
	p, err := Parse(s)
	if err != nil {
		e.Fail(f.Val, "", "fence device of %s: %s", node, display.Inline(err.Error()))
		return nil, device.InlineSecret{}
	}
	for _, w := range p.Warnings {
		if !strings.HasPrefix(w, "-P") { // replaced below by a warning specific to the cluster configuration
			e.Warn(f.Val, "", "fence device of %s: %s", node, w)
		}
	}
	if p.Password != "" {
		e.Warn(f.Val, "store the password in a file with mode 0600, and use -f FILE instead",
			"fence device of %s: the password (-P) is visible to anyone who can read this file", node)
	}
	return &p.Opts, device.InlineSecret{At: f.Val, Text: s, Password: p.Password}
}
