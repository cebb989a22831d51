// Package libvirt switches virtual machines by the libvirt of the host that they run on.
package libvirt

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/consensus/clusterfile"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/fencing/device"
)

// Options are what the log keeps of such a device.
type Options struct {
	URI string `json:"uri"`
	// Domain is the machine's name or UUID there; without it, it is found by the UUID that its node declared.
	Domain string `json:"domain,omitempty"`
	// Node is whose machine it is: it tells two without Domain apart.
	Node ids.Node `json:"node"`
}

// maxTextLength bounds a URI and a name: a call must fit into one write of the library, which has 4 KiB for it.
const maxTextLength = 1000

// Kind is a virtual machine's host.
var Kind = device.Kind{
	Name: "libvirt",
	ID:   "libvirt",
	Keys: []string{"port", "identity"},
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
		_ = d.Other.DecodeOptions(&o) // what this version did not write itself leads nowhere, and says so
	}
	return o
}

// Device is a machine at its host.
type Device struct {
	*call.Device
	host *hypervisor
}

// New makes the device of a node. It opens nothing.
func New(o Options, trusted bool, params device.Params) *Device {
	// It says how a run has ended. That it was the run that is meant a check knows, however long ago it was.
	params.SeenOn = params.SeenOn || params.SeenBoot
	h := newHypervisor(o, params)
	h.Trusted = trusted
	return &Device{call.New(h.Server, params), h}
}

// CheckPassword says why the key or the certificate could not be used now.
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

// readEntry reads the keys of a virtual machine.
func readEntry(e *clusterfile.Entry, node ids.Node, d *state.FenceDevice) (none device.InlineSecret) {
	o, trusted := Options{Node: node}, false
	for f := range e.Own {
		switch f.Name {
		case "libvirt":
			o.URI = readURI(e, f)
		case "port":
			s, ok := e.Text(f, "port", "the machine's name or UUID, as shown by virsh list")
			if o.Domain = s; ok && (s == "" || len(s) > maxTextLength) {
				e.Fail(f.Val, "write the machine's name or UUID, as shown by virsh list", "port does not specify a machine")
			}
		case "identity":
			s, _ := e.Text(f, "identity", "trusted")
			if trusted = s == "trusted"; !trusted && s != "" {
				e.Fail(f.Val, "write 'identity: trusted', or remove the line to verify the identity by the machine's UUID",
					"invalid identity '%s': the only valid value is trusted", clip(s))
			}
		}
	}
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

// readURI reads where the machine's host is.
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
		e.Fail(f.Val, clusterfile.Printable(inputErr.fix), "%s: libvirt: %s", e.What, clusterfile.Printable(inputErr.text))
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
