// Package device defines what each kind of fence device must provide: a parser for its entry in the cluster
// configuration, and a constructor that creates the device from that entry. Package devices lists the supported
// kinds.
package device

import (
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/schema"
)

// Kind describes one kind of fence device, such as IPMI or libvirt.
type Kind struct {
	// Name is the configuration key that selects this kind in an entry of a fence list. ID is the prefix of the
	// IDs of such devices.
	Name, ID string
	// Keys describes the keys of this kind, of which the first is Name. It includes [IdentityKey], but not "level".
	Keys clusterfile.Specs
	// Read parses one entry of a node's fence list into d and reports any errors through e. It returns the
	// secrets that the entry contains inline, if any.
	Read func(e *clusterfile.Entry, node ids.Node, d *state.FenceDevice) InlineSecret
	// About returns the facts that other packages need to know about a device.
	About func(d state.FenceDevice) Info
	// New creates a device. It does not open any file or connection.
	New func(d state.FenceDevice, use Params) Device
}

// IdentityKey returns the key "identity", which every kind has. set receives whether the identity is trusted.
func IdentityKey[T any](set func(*T, bool)) clusterfile.Key[T] {
	return clusterfile.Key[T]{
		Name: "identity", Default: "Not set; picket [verifies the identity](../how-to/fencing.md#verify-the-device-identity) itself",
		Doc: "`trusted` declares that this device controls this node, even if it reports another UUID. Set it only after you " +
			"have seen the device power off the correct machine.",
		Value: clusterfile.Custom(schema.EnumOrBlank("trusted"), func(e *clusterfile.Entry, f clusterfile.Field, r *T) {
			s, _ := e.Text(f, "identity", "trusted")
			if s != "trusted" && s != "" {
				e.Fail(f.Pos(), "write 'identity: trusted', or remove the line to verify the identity",
					"invalid identity '%s': the only valid value is trusted", clusterfile.Clip(s))
			}
			set(r, s == "trusted")
		}),
	}
}

// InlineSecret is a password that is written directly in the cluster configuration and could be moved to a
// file.
type InlineSecret struct {
	// At is the position of Text in the configuration. Text is the value that contains Password: either an
	// ipmitool option string or the value of a key.
	At       clusterfile.Position
	Text     string
	Password string
	// Key is the key whose value is the password, or "" for an ipmitool option string. When the password moves
	// to a file, KEY_file replaces the key. File changes d so that the device reads the password from the file
	// at path.
	Key  string
	File func(d *state.FenceDevice, path string)
	// More lists the other inline secrets of the same device.
	More []InlineSecret
}

// Info describes where a device is and what is needed to log in to it.
type Info struct {
	// Host and Port are the device's address. Outlet identifies the outlet or machine to control at that
	// address, and is "" if there is only one. No two nodes may have the same Host, Port and Outlet.
	Host   string
	Port   uint16
	Outlet string
	// Selectors holds further settings that select a machine at that address. As an exception to the rule above, two devices are
	// distinct if both have one of these settings, with different values. An omitted setting may default to any value.
	Selectors map[string]string
	// Secrets lists the files that the fencing node reads each time it uses the device. PasswordEnv is true if
	// the password comes from that node's environment.
	Secrets     []string
	PasswordEnv bool
	// Certified is true if the server authenticates itself with its own key.
	Certified bool
	// CheckTime is the time limit for a check of the device; zero means 5 s. Program is true if using the
	// device starts an external program.
	CheckTime time.Duration
	Program   bool
}

// AwakeFor is how long a BMC must have answered every login before its power status is trusted. For up to a
// minute after it restarts, a BMC may report a running machine as off.
const AwakeFor = 90 * time.Second

// AwaitingStatus names the stage in which a power attempt waits for AwakeFor to pass. The status report
// searches the attempt's error for this text, because such an attempt succeeds later without an operator's
// help.
const AwaitingStatus = "the wait for a reliable status"

// Params holds the caller's parameters for one use of a device: the node to fence, and what is known about that
// node and the device.
type Params struct {
	// Node is the node that the device fences. UUID returns the DMI UUID that the node has declared, or "" if
	// it never declared one.
	Node ids.Node
	UUID func() string
	Log  *slog.Logger
	// Takeover is true if a caller, such as a failover, is waiting for the power command to finish. SeenOn is
	// true if the device reported the machine as on a moment ago, which makes an "off" reading credible. Awake
	// is true if the device has been answering for long enough that its status cannot be a leftover from a
	// restart.
	Takeover, SeenOn, Awake bool
	// Unsure is true if neither SeenOn nor Awake is, so that the device may report a running machine as off.
	// Restarted is true if the device recently failed to answer, has not shown since that it knows the power state, and is therefore
	// taken to have restarted.
	// HeardLately is true if the machine was sending heartbeats a moment ago. Otherwise, power may just have
	// returned to both the device and the machine, and the machine may be booting.
	Unsure, Restarted, HeardLately bool
	// HibernationAt, unless it is zero, is the earliest time at which the machine could have finished hibernating.
	HibernationAt time.Time
	// Boot is the boot of the node that is being fenced. SeenBoot is true if the device has reported the
	// machine as on since that boot began. Lived reports whether any daemon knows that the machine has been
	// alive since that daemon started. If so, the machine may still be running even though this device has
	// always reported it as off. A nil Lived is treated as returning false.
	Boot     ids.Boot
	SeenBoot bool
	Lived    func(ctx context.Context) bool
	// Timeout is the time limit for one power operation. Zero selects the default.
	Timeout time.Duration
	// Dial connects to the device by name or address. If Dial is nil, a net.Dialer is used.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

// Connect connects to addr with p.Dial, or with a net.Dialer if p.Dial is nil.
func (p Params) Connect(ctx context.Context, network, addr string) (net.Conn, error) {
	if p.Dial == nil {
		return (&net.Dialer{}).DialContext(ctx, network, addr)
	}
	return p.Dial(ctx, network, addr)
}

// Device extends [fencing.Device] with the methods that the daemon needs to manage logins.
type Device interface {
	fencing.Device
	// CheckPassword returns an error if the credentials cannot be used at the moment. It does not contact the
	// device.
	CheckPassword() error
	// LoginRefused reports whether the most recent call failed because the device refused the login.
	LoginRefused() bool
	// Close waits until all communication with the device has finished or ctx is done.
	Close(ctx context.Context) error
}

// Cautioner is a [Device] that depends on the version of a program on this node.
type Cautioner interface {
	// Caution explains what the device cannot confirm because picket does not know that version, or returns "".
	Caution() string
}

// CautionRemedy is the remedy for the result of [Cautioner.Caution].
const CautionRemedy = "upgrade picket, or use a built-in kind of fence device"

// NoLogin implements the login-related methods of [Device]. Embed it in a device that needs no login.
type NoLogin struct{}

// CheckPassword always returns nil.
func (NoLogin) CheckPassword() error { return nil }

// LoginRefused always returns false.
func (NoLogin) LoginRefused() bool { return false }

// Close returns nil immediately.
func (NoLogin) Close(context.Context) error { return nil }
