// Package proxmox controls the power of a Proxmox VE virtual machine through the API of its cluster.
package proxmox

import (
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/fencing/https"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/schema"
)

// Options is the configuration of a Proxmox device, as stored in the Raft log.
type Options struct {
	// Servers lists nodes of the Proxmox cluster. Any one of them can answer for the whole cluster.
	Servers []https.Address `json:"servers"`
	// VM is the machine's VMID. If VM is empty, the machine is found by the node's UUID.
	VM string `json:"vm,omitempty"`
	// For is the node that the device fences. It distinguishes two devices at the same address that both find
	// their machine by UUID.
	For ids.Node `json:"for"`
	// Token is the ID of the API token, in the form USER@REALM!NAME.
	Token string `json:"token"`
	// TokenFile is the path of the file that holds the token's secret.
	TokenFile string `json:"token_file"`
	// Trust specifies how the servers' certificates are verified.
	Trust https.Trust `json:"trust"`
}

const (
	kindName = "proxmox"
	// maxServers is the maximum number of addresses in an entry. It is more than enough for one of them to be
	// reachable.
	maxServers = 8
)

// Kind is the kind of fence device that controls a Proxmox VE virtual machine.
var Kind = device.Kind{
	Name: kindName,
	ID:   kindName,
	Keys: keys.Specs(),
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

// decodeOptions returns the options stored in d. If they cannot be decoded, for example because a newer version
// wrote them, the result has no servers and the device sends nothing.
func decodeOptions(d state.FenceDevice) (o Options) {
	if d.Other == nil || d.Other.DecodeOptions(&o) != nil {
		return Options{}
	}
	return o
}

// tokenIDPattern matches the ID of an API token, USER@REALM!NAME.
var tokenIDPattern = lazyregexp.New(`^[^\s:/!@=]+(@[^\s:/!@=]+)+![A-Za-z][A-Za-z0-9._-]+$`)

// entry holds the keys of a proxmox entry.
type entry struct {
	Options
	isTrusted bool
	timeout   time.Duration
}

var keys = append(clusterfile.Keys[entry]{
	{
		Name: "proxmox", Default: clusterfile.Required,
		Doc: "The URLs of 1 to 8 hosts of the Proxmox cluster. Any host can control any virtual machine. The default port is " +
			"8006.",
		Value: clusterfile.Custom(schema.Texts(0, 0), func(e *clusterfile.Entry, f clusterfile.Field, r *entry) { r.Servers = readServers(e, f) }),
	},
	{
		Name: "token", Default: clusterfile.Required,
		Doc: "The ID of an API token.",
		Value: clusterfile.Custom(schema.Pattern(`@.+!`, "USER@REALM!NAME, such as picket@pve!fence"), func(e *clusterfile.Entry, f clusterfile.Field, r *entry) {
			r.Token, _ = e.Text(f, "token", "the ID of an API token, such as picket@pve!fence")
			if r.Token != "" && !tokenIDPattern.MatchString(r.Token) {
				e.Fail(f.Pos(), "write USER@REALM!NAME, such as picket@pve!fence, and store the secret in the token_file",
					"token is not a valid API token ID")
			}
		}),
	},
	{
		Name: "token_file", Default: clusterfile.Required,
		Doc: "A file that contains the token's secret.",
		Value: clusterfile.Custom(schema.Path, func(e *clusterfile.Entry, f clusterfile.Field, r *entry) {
			r.TokenFile = https.ReadFilePath(e, f, "a file with the token's secret, such as /etc/picket/pve.token")
		}),
	},
	{
		Name: "port", Default: "Found by the node's UUID, if the token can see at most 64 machines",
		Doc: "The VMID of the virtual machine.",
		Value: clusterfile.Custom(schema.Text, func(e *clusterfile.Entry, f clusterfile.Field, r *entry) {
			const example = "the number of the virtual machine, such as 101"
			r.VM, _ = e.Text(f, "port", example)
			if r.VM != "" && !vmidPattern.MatchString(r.VM) {
				e.Fail(f.Pos(), "write "+example, "port is '%s', but must be the virtual machine's VMID", clusterfile.Clip(r.VM))
			}
		}),
	},
	device.IdentityKey(func(r *entry, v bool) { r.isTrusted = v }),
}, https.Keys(func(r *entry) *https.Trust { return &r.Trust }, func(r *entry) *time.Duration { return &r.timeout })...)

// readEntry parses a proxmox entry of the cluster configuration into d. It implements Kind.Read.
func readEntry(e *clusterfile.Entry, node ids.Node, d *state.FenceDevice) (none device.InlineSecret) {
	r := entry{Options: Options{For: node}}
	_, hasKind := keys.Read(e, &r)[kindName]
	o, trusted := r.Options, r.isTrusted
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
	o.Trust.ReportConfigProblems(e)
	if trusted {
		e.Warn(e.At, "remove 'identity', and give the machine a UUID in its smbios1 settings",
			"the identity of %s is trusted, not verified", e.What)
	}
	d.Other = state.NewOther(kindName, o)
	d.Other.Trusted, d.Other.Timeout = trusted, r.timeout
	return none
}

// readServers parses one address or a list of addresses.
func readServers(e *clusterfile.Entry, f clusterfile.Field) (list []https.Address) {
	if f.Val == nil {
		e.Fail(f.Key, "write https://HOST:8006, or a list of them", "proxmox has no value")
		return nil
	}
	for _, s := range e.Texts(f, kindName, "the address of a Proxmox node, or a list, such as [https://pve1:8006, https://pve2:8006]",
		"an address") {
		a, err := https.ParseAddress(s, 8006)
		e.FailIfError(f.Pos(), err)
		list = append(list, a)
	}
	if len(list) > maxServers {
		e.Fail(f.Pos(), "list only a few, because each Proxmox node can answer for the whole cluster",
			"proxmox lists too many addresses (%d)", len(list))
	}
	return list
}

// Device controls one virtual machine, using an API token.
type Device struct {
	*call.Device
	o Options
}

// New returns the device for a node. It does not contact any server.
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
	if len(addrs) > 1 { // messages have space for only one address
		p.server.Address = addrs[0] + " and others"
	}
	params.SeenOn, params.Restarted = true, false // Proxmox runs the machine itself, so its status is never stale
	d := call.New(p.server, params)
	d.Limit = max(d.Limit, params.Timeout)
	return Device{d, o}
}

// CheckPassword returns an error if the token's secret or the CA file cannot be used at the moment. It does not
// contact any server.
func (d Device) CheckPassword() error {
	if _, err := readTokenSecret(d.o); err != nil {
		return err
	}
	return d.o.Trust.CheckFiles()
}
