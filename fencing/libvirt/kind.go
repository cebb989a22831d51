// Package libvirt controls the power of a virtual machine through the libvirt daemon on its host.
package libvirt

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/schema"
)

// Options is the configuration of a libvirt device, as stored in the Raft log.
type Options struct {
	// URI is the libvirt connection URI of the host, as for virsh -c.
	URI string `json:"uri"`
	// Domain is the name or UUID of the virtual machine. If Domain is empty, the machine is found by the UUID
	// that its node declared.
	Domain string `json:"domain,omitempty"`
	// Node is the node that runs in the virtual machine. It distinguishes two devices that have no Domain.
	Node ids.Node `json:"node"`
}

// maxTextLength is the maximum length of a URI or a machine name. A request must fit in a single write by
// go-libvirt, whose buffer holds 4 KiB.
const maxTextLength = 1000

// Kind is the kind of fence device that controls a virtual machine through libvirt.
var Kind = device.Kind{
	Name: "libvirt",
	ID:   "libvirt",
	Keys: keys.Specs(),
	Read: readEntry,
	About: func(d state.FenceDevice) device.Info {
		o := decodeOptions(d)
		t, _, _ := parseURI(o.URI)
		port, _ := strconv.ParseUint(t.port, 10, 16)
		is := device.Info{
			Host:      t.host,
			Port:      uint16(port),
			Outlet:    cmp.Or(o.Domain, "the machine of "+string(o.Node)),
			Certified: t.transport == "tls" || t.transport == "ssh",
		}
		switch t.transport {
		case "unix":
			is.Host = t.socket
		case "tls":
			_, _, key := t.certificatePaths()
			is.Secrets = []string{key}
		case "ssh":
			if t.keyPath != "" {
				is.Secrets = []string{t.keyPath}
			}
		}
		return is
	},
	New: func(d state.FenceDevice, use device.Params) device.Device {
		return New(decodeOptions(d), d.Trusted(), use)
	},
}

func decodeOptions(d state.FenceDevice) (o Options) {
	if d.Other != nil {
		_ = d.Other.DecodeOptions(&o) // undecodable options leave the URI empty, so every call fails with an error
	}
	return o
}

// Device controls one virtual machine on one host.
type Device struct {
	*call.Device
	host *hypervisor
}

// New returns the device for a node. It does not contact the host.
func New(o Options, trusted bool, params device.Params) *Device {
	// libvirt reports how the machine's last run ended. Any check that saw this boot running on this host,
	// however long ago, shows that the last run was the one to fence.
	params.SeenOn = params.SeenOn || params.SeenBoot
	h := newHypervisor(o, params)
	h.Trusted = trusted
	return &Device{call.New(h.Server, params), h}
}

// CheckPassword returns an error if the SSH key or the TLS certificates cannot be used at the moment. It does
// not contact the host.
func (d *Device) CheckPassword() (err error) {
	switch d.host.transport {
	case "tls":
		_, err = d.host.target.loadTLSConfig()
	case "ssh":
		_, err = d.host.loadSigner()
	}
	if err != nil {
		return d.host.translateDialError(err)
	}
	return nil
}

// entry holds the keys of a libvirt entry.
type entry struct {
	Options
	isTrusted bool
}

var keys = clusterfile.Keys[entry]{
	{
		Name: "libvirt", Default: clusterfile.Required,
		Doc: "The URI of the host that runs this node's virtual machine, as for `virsh -c`.",
		Value: clusterfile.Custom(schema.Pattern(`:/`, "a URI such as qemu+tls://HOST/system"),
			func(e *clusterfile.Entry, f clusterfile.Field, r *entry) { r.URI = readURI(e, f) }),
	},
	{
		Name: "port", Default: "Found by the node's UUID",
		Doc: "The name or UUID of the virtual machine.",
		Value: clusterfile.Custom(schema.Text, func(e *clusterfile.Entry, f clusterfile.Field, r *entry) {
			const example = "the machine's name or UUID, as shown by virsh list"
			s, ok := e.Text(f, "port", example)
			r.Domain = s
			if ok && (s == "" || len(s) > maxTextLength) {
				e.Fail(f.Val, "write "+example, "port does not specify a machine")
			}
		}),
	},
	device.IdentityKey(func(r *entry, v bool) { r.isTrusted = v }),
}

// readEntry parses a libvirt entry of the cluster configuration into d. It implements Kind.Read.
func readEntry(e *clusterfile.Entry, node ids.Node, d *state.FenceDevice) (none device.InlineSecret) {
	r := entry{Options: Options{Node: node}}
	keys.Read(e, &r)
	o, trusted := r.Options, r.isTrusted
	if e.Bad() || o.URI == "" {
		return none
	}
	if trusted {
		e.Warn(e.At, "remove 'identity', because libvirt always knows the UUID of a virtual machine",
			"the identity of %s is trusted, not verified", e.What)
	}
	d.Other = state.NewOther("libvirt", o)
	d.Other.Trusted = trusted
	return none
}

// readURI validates the connection URI in f and returns it. If the URI is invalid, it reports an error and
// returns "".
func readURI(e *clusterfile.Entry, f clusterfile.Field) string {
	s, ok := e.Text(f, "libvirt", "a URI such as "+uriExample)
	if !ok {
		return ""
	}
	t, warnings, inputErr := parseURI(s)
	if inputErr == nil && len(s) > maxTextLength {
		inputErr = &inputError{"the URI is too long", "write " + uriExample}
	}
	if inputErr != nil {
		e.Fail(f.Val, display.Inline(inputErr.fix), "%s: libvirt: %s", e.What, display.Inline(inputErr.text))
		return ""
	}
	for _, w := range warnings {
		e.Warn(f.Val, "", "%s: libvirt: %s", e.What, w)
	}
	if strings.HasPrefix(t.remoteURI, "test:") {
		e.Warn(f.Val, "write "+uriExample, "%s is libvirt's test driver, which controls no real machine", e.What)
	}
	switch t.transport {
	case "tcp":
		e.Warn(f.Val, "use qemu+tls:// or qemu+ssh:// instead",
			"%s uses no encryption or authentication, so anyone who can reach that port can control every machine on the host", e.What)
	case "unix":
		e.Warn(f.Val, "specify the host: "+uriExample,
			"%s connects to libvirt on the node that performs the fencing, which must therefore be the machine's host", e.What)
	}
	return s
}
