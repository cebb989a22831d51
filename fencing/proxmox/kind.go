// Package proxmox switches a node that is a virtual machine of Proxmox VE, through the API of its cluster.
package proxmox

import (
	"regexp"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/clusterfile"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/fencing/https"
)

// Options are an entry of the cluster file.
type Options struct {
	// Servers are nodes of the Proxmox cluster: each answers for all.
	Servers []https.Address `json:"servers"`
	// VM is the machine's number; "": the one with the node's UUID.
	VM string `json:"vm,omitempty"`
	// For is the node that it fences: two nodes may be found by their UUIDs at one address.
	For       ids.Node    `json:"for"`
	Token     string      `json:"token"`
	TokenFile string      `json:"token_file"`
	Trust     https.Trust `json:"trust"`
}

const (
	name = "proxmox"
	// maxServers is more than a cluster needs to have one that answers.
	maxServers = 8
)

// Kind is a machine of Proxmox VE.
var Kind = device.Kind{
	Name: name,
	ID:   name,
	Keys: append([]string{"token", "token_file", "port", "identity", "timeout"}, https.Keys...),
	Read: read,
	About: func(d state.FenceDevice) device.Info {
		o := options(d)
		is := device.Info{Outlet: "vm " + o.VM, Secrets: []string{o.TokenFile}, Certified: !o.Trust.Insecure, CheckTime: https.RequestTimeout(d.Other.Timeout)}
		if o.VM == "" {
			is.Outlet = "the machine of " + string(o.For)
		}
		if len(o.Servers) > 0 {
			is.Host, is.Port = o.Servers[0].Host, o.Servers[0].Port
		}
		return is
	},
	New: func(d state.FenceDevice, use device.Params) device.Device {
		return New(options(d), d.Trusted(), use)
	},
}

// options gives an entry back. One that cannot be read, of a newer version, has no server: nothing is sent.
func options(d state.FenceDevice) (o Options) {
	if d.Other == nil || d.Other.DecodeOptions(&o) != nil {
		return Options{}
	}
	return o
}

// isToken is the id of an API token: USER@REALM!NAME.
var isToken = regexp.MustCompile(`^[^\s:/!@=]+(@[^\s:/!@=]+)+![A-Za-z][A-Za-z0-9._-]+$`)

// read reads the keys of a machine.
func read(e *clusterfile.Entry, node ids.Node, d *state.FenceDevice) (none device.InlineSecret) {
	o := Options{For: node}
	is, trusted, timeout := false, false, time.Duration(0)
	for f := range e.Own {
		switch f.Name {
		case name:
			is = true
			o.Servers = servers(e, f)
		case "token":
			o.Token, _ = e.Text(f, "token", "the ID of an API token, such as picket@pve!fence")
			if o.Token != "" && !isToken.MatchString(o.Token) {
				e.Fail(f.Where(), "write USER@REALM!NAME, such as picket@pve!fence, and store the secret in the token_file",
					"token is not a valid API token ID")
			}
		case "token_file":
			o.TokenFile = https.ReadFilePath(e, f, "a file with the token's secret, such as /etc/picket/pve.token")
		case "port":
			o.VM, _ = e.Text(f, "port", "the number of the virtual machine, such as 101")
			if o.VM != "" && !isID.MatchString(o.VM) {
				e.Fail(f.Where(), "write the number of the virtual machine, such as 101", "port is '%s', but must be the virtual machine's VMID",
					clusterfile.Clip(o.VM))
			}
		case "identity":
			trusted = https.ReadTrusted(e, f)
		case "timeout":
			timeout = https.ReadTimeout(e, f)
		default:
			o.Trust.Read(e, f)
		}
	}
	if !is || e.Bad() {
		return none
	}
	if !e.Unsure && (o.Token == "" || o.TokenFile == "") {
		e.Fail(e.At, "add 'token: picket@pve!fence' and 'token_file: /etc/picket/pve.token'",
			"%s has no API token", e.What)
		return none
	}
	if trusted && o.VM == "" {
		e.Fail(e.At, "add 'port: VMID'", "%s has 'identity: trusted' but does not specify a virtual machine", e.What)
		return none
	}
	o.Trust.Check(e)
	if trusted {
		e.Warn(e.At, "use this setting only if the machine has no UUID in its smbios1 settings",
			"the identity of %s is trusted, not verified", e.What)
	}
	d.Other = state.NewOther(name, o)
	d.Other.Trusted, d.Other.Timeout = trusted, timeout
	return none
}

// servers reads one address, or a list.
func servers(e *clusterfile.Entry, f clusterfile.Field) (list []https.Address) {
	if f.Val == nil {
		e.Fail(f.Key, "write https://HOST:8006, or a list of them", "proxmox has no value")
		return nil
	}
	for _, s := range e.Texts(f, name, "the address of a Proxmox node, or a list, such as [https://pve1:8006, https://pve2:8006]",
		"an address") {
		a, err := https.ParseAddress(s, 8006)
		e.Refuse(f.Where(), err)
		list = append(list, a)
	}
	if len(list) > maxServers {
		e.Fail(f.Where(), "list only a few, because each Proxmox node can answer for the whole cluster",
			"proxmox lists too many addresses (%d)", len(list))
	}
	return list
}

// Device is a call.Device with a token.
type Device struct {
	*call.Device
	o Options
}

// New makes a device; it opens nothing.
func New(o Options, trusted bool, use device.Params) Device {
	p := &cluster{o: o, use: use}
	var at []string
	for _, a := range o.Servers {
		at = append(at, a.String())
	}
	p.server = call.Server{
		Kind:       "Proxmox VE",
		Address:    strings.Join(at, ", "),
		Trusted:    trusted,
		Login:      p.login,
		SilentHint: "check its address and port 8006",
		OtherHint:  "check 'port'",
	}
	if len(at) > 1 { // sentences have room for one
		p.server.Address = at[0] + " and others"
	}
	d := call.New(p.server, use)
	d.Limit = max(d.Limit, use.Timeout)
	d.SeenOn = true // it does not watch the machine, it runs it
	return Device{d, o}
}

// CheckPassword says why the token's secret, or the file of authorities, could not be used now. It sends nothing.
func (d Device) CheckPassword() error {
	if _, err := secret(d.o); err != nil {
		return err
	}
	return d.o.Trust.CheckFiles()
}
