// Package redfish controls a node's power through the Redfish HTTPS API of its BMC, as specified in DSP0266 and
// DSP0268.
package redfish

import (
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/fencing/https"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/schema"
)

// Options is the configuration of a Redfish device, as stored in the Raft log.
type Options struct {
	https.Address
	// System is the ID of the ComputerSystem. It may be empty if the BMC has only one system or the node's UUID
	// identifies it.
	System string `json:"system,omitempty"`
	// User is the name of the BMC account.
	User string `json:"user"`
	// PasswordFile is the path of the file that holds the account's password.
	PasswordFile string `json:"password_file"`
	// Trust specifies how the BMC's certificate is verified.
	Trust https.Trust `json:"trust"`
}

const kindName = "redfish"

// Kind is the kind of fence device that controls a BMC through Redfish.
var Kind = device.Kind{
	Name: kindName,
	ID:   kindName,
	Keys: keys.Specs(),
	Read: readEntry,
	About: func(d state.FenceDevice) device.Info {
		o := decodeOptions(d)
		return device.Info{
			Host:      o.Host,
			Port:      o.Port,
			Outlet:    o.System,
			Secrets:   []string{o.PasswordFile},
			Certified: !o.Trust.Insecure,
			CheckTime: https.RequestTimeout(d.Other.Timeout),
		}
	},
	New: func(d state.FenceDevice, use device.Params) device.Device {
		return New(decodeOptions(d), d.Trusted(), use)
	},
}

// decodeOptions returns the options stored in d. If they cannot be decoded, for example because a newer version
// wrote them, the result has no address and the device sends nothing.
func decodeOptions(d state.FenceDevice) (o Options) {
	if d.Other == nil || d.Other.DecodeOptions(&o) != nil {
		return Options{}
	}
	return o
}

// entry holds the keys of a redfish entry.
type entry struct {
	Options
	node      ids.Node
	isTrusted bool
	timeout   time.Duration
}

var keys = append(clusterfile.Keys[entry]{
	{
		Name: "redfish", Default: clusterfile.Required,
		Doc: "The BMC's URL, which must use HTTPS. The default port is 443.",
		Value: clusterfile.Custom(schema.Text, func(e *clusterfile.Entry, f clusterfile.Field, r *entry) {
			if s, ok := e.Text(f, kindName, "the address of the BMC, such as https://10.20.30.101"); ok {
				a, err := https.ParseAddress(s, 443)
				e.FailIfError(f.Pos(), err)
				r.Address = a
			}
		}),
	},
	{
		Name: "user", Default: clusterfile.Required,
		Doc: "An account that can control power (the role *Operator*).",
		Value: clusterfile.Custom(schema.Text, func(e *clusterfile.Entry, f clusterfile.Field, r *entry) {
			r.User, _ = e.Text(f, "user", "the name of an account that may control power")
			if strings.Contains(r.User, ":") { // in basic authentication, a colon ends the user name
				e.Fail(f.Pos(), "use an account whose name has no colon", "user has a colon in its name")
			}
		}),
	},
	{
		Name: "password_file", Default: clusterfile.Required,
		Doc: "A file that contains the account's password.",
		Value: clusterfile.Custom(schema.Path, func(e *clusterfile.Entry, f clusterfile.Field, r *entry) {
			r.PasswordFile = https.ReadFilePath(e, f, "a file with the password, such as /etc/picket/"+string(r.node)+".bmc")
		}),
	},
	{
		Name: "port", Default: "The only system, or the one with the node's UUID",
		Doc:   "The ID of the system, if the BMC manages several.",
		Value: clusterfile.Text("the ID of one of the BMC's systems, such as System.Embedded.1", func(r *entry, v string) { r.System = v }),
	},
	device.IdentityKey(func(r *entry, v bool) { r.isTrusted = v }),
}, https.Keys(func(r *entry) *https.Trust { return &r.Trust }, func(r *entry) *time.Duration { return &r.timeout })...)

// readEntry parses a redfish entry of the cluster configuration into d. It implements Kind.Read.
func readEntry(e *clusterfile.Entry, node ids.Node, d *state.FenceDevice) (none device.InlineSecret) {
	r := entry{node: node}
	_, hasKind := keys.Read(e, &r)[kindName]
	o, trusted := r.Options, r.isTrusted
	if !hasKind || e.Bad() {
		return none
	}
	if !e.Unsure && (o.User == "" || o.PasswordFile == "") {
		e.Fail(e.At, "add 'user: NAME' and 'password_file: /etc/picket/"+string(node)+".bmc'",
			"%s has no user name or no password file", e.What)
		return none
	}
	o.Trust.ReportConfigProblems(e)
	if trusted {
		e.Warn(e.At, "use this setting only if the BMC reports a UUID that differs from the machine's UUID",
			"the identity of %s is trusted, not verified", e.What)
	}
	d.Other = state.NewOther(kindName, o)
	d.Other.Trusted, d.Other.Timeout = trusted, r.timeout
	return none
}

// Device controls one machine through its BMC, using a user name and a password.
type Device struct {
	*call.Device
	o Options
}

// New returns the device for a node. It does not contact the BMC.
func New(o Options, trusted bool, params device.Params) Device {
	b := &bmc{o: o, params: params}
	b.server = call.Server{
		Kind:       "BMC",
		Address:    o.Address.String(),
		Trusted:    trusted,
		Login:      b.login,
		SilentHint: "check its address, the cable, and that HTTPS is enabled on it",
		OtherHint:  "check the address and 'port'",
	}
	d := call.New(b.server, params)
	d.Limit = max(d.Limit, params.Timeout)
	return Device{d, o}
}

// CheckPassword returns an error if the password or the CA file cannot be used at the moment. It does not
// contact the BMC.
func (d Device) CheckPassword() error {
	if _, err := readPassword(d.o); err != nil {
		return err
	}
	return d.o.Trust.CheckFiles()
}
