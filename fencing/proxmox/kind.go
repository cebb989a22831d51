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
	kindName = "proxmox"
	// maxServers is more than a cluster needs to have one that answers.
	maxServers = 8
)

// Kind is a machine of Proxmox VE.
var Kind = device.Kind{
	Name: kindName,
	ID:   kindName,
	Keys: append([]string{"token", "token_file", "port", "identity", "timeout"}, https.Keys...),
	Read: readEntry,
	About: func(d state.FenceDevice) device.Info {
		o := decodeOptions(d)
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
		return New(decodeOptions(d), d.Trusted(), use)
	},
}

// decodeOptions gives an entry back. One that cannot be read, of a newer version, has no server: nothing is sent.
func decodeOptions(d state.FenceDevice) (o Options) {
	if d.Other == nil || d.Other.DecodeOptions(&o) != nil {
		return Options{}
	}
	return o
}

// tokenIDPattern is the id of an API token: USER@REALM!NAME.
var tokenIDPattern = regexp.MustCompile(`^[^\s:/!@=]+(@[^\s:/!@=]+)+![A-Za-z][A-Za-z0-9._-]+$`)

// readEntry reads the keys of a machine.
func readEntry(e *clusterfile.Entry, node ids.Node, d *state.FenceDevice) (none device.InlineSecret) {
	o := Options{For: node}
	hasKind, trusted, timeout := false, false, time.Duration(0)
	for f := range e.Own {
		switch f.Name {
		case kindName:
			hasKind = true
			o.Servers = readServers(e, f)
		case "token":
			o.Token, _ = e.Text(f, "token", "the ID of an API token, such as picket@pve!fence")
			if o.Token != "" && !tokenIDPattern.MatchString(o.Token) {
				e.Fail(f.Where(), "write USER@REALM!NAME, such as picket@pve!fence, and store the secret in the token_file",
					"token is not a valid API token ID")
			}
		case "token_file":
			o.TokenFile = https.ReadFilePath(e, f, "a file with the token's secret, such as /etc/picket/pve.token")
		case "port":
			o.VM, _ = e.Text(f, "port", "the number of the virtual machine, such as 101")
			if o.VM != "" && !vmidPattern.MatchString(o.VM) {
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
	if !hasKind || e.Bad() {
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
	d.Other = state.NewOther(kindName, o)
	d.Other.Trusted, d.Other.Timeout = trusted, timeout
	return none
}

// readServers reads one address, or a list.
func readServers(e *clusterfile.Entry, f clusterfile.Field) (list []https.Address) {
	if f.Val == nil {
		e.Fail(f.Key, "write https://HOST:8006, or a list of them", "proxmox has no value")
		return nil
	}
	for _, s := range e.Texts(f, kindName, "the address of a Proxmox node, or a list, such as [https://pve1:8006, https://pve2:8006]",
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
func New(o Options, trusted bool, params device.Params) Device {
	p := &cluster{o: o, params: params}
	var addrs []string
	for _, a := range o.Servers {
		addrs = append(addrs, a.String())
	}
	p.server = call.Server{
		Kind:       "Proxmox VE",
		Address:    strings.Join(addrs, ", "),
		Trusted:    trusted,
		Login:      p.login,
		SilentHint: "check its address and port 8006",
		OtherHint:  "check 'port'",
	}
	if len(addrs) > 1 { // sentences have room for one
		p.server.Address = addrs[0] + " and others"
	}
	d := call.New(p.server, params)
	d.Limit = max(d.Limit, params.Timeout)
	d.SeenOn = true // it does not watch the machine, it runs it
	return Device{d, o}
}

// CheckPassword says why the token's secret, or the file of authorities, could not be used now. It sends nothing.
func (d Device) CheckPassword() error {
	if _, err := readTokenSecret(d.o); err != nil {
		return err
	}
	return d.o.Trust.CheckFiles()
}
