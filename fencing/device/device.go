// Package device is what a kind of fence device says of itself: how its entry of the cluster file is read, and how the
// device is made of that. Package devices lists the kinds.
package device

import (
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/picket-ha/picket/consensus/clusterfile"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
)

// Kind is a kind of fence device.
type Kind struct {
	// Name is the key of the cluster file that says what an entry of a fence list is, ID what the ids of such devices
	// begin with.
	Name, ID string
	// Keys are the others that go with it.
	Keys []string
	// Read reads an entry of a node's list. What is wrong it refuses there.
	Read func(e *clusterfile.Entry, node ids.Node, d *state.FenceDevice) InlineSecret
	// About says of a device what others have to know.
	About func(d state.FenceDevice) Info
	// New makes the device; it opens nothing.
	New func(d state.FenceDevice, use Params) Device
}

// InlineSecret is a password that stands in the cluster file itself, which can name a file instead.
type InlineSecret struct {
	// At is where Text stands, which holds the password: options of ipmitool, or the value of a key.
	At       clusterfile.Place
	Text     string
	Password string
	// Key is that key, and "" for options: KEY_file takes its place. File has the device read the password from a file.
	Key  string
	File func(d *state.FenceDevice, path string)
	// More are other secrets of the same device.
	More []InlineSecret
}

// Info is where a device is, and what its login needs.
type Info struct {
	// Host and Port are where it is reached, and Outlet what it switches there, "" if that is one machine. Two nodes
	// cannot have the same.
	Host   string
	Port   uint16
	Outlet string
	// Secrets are files that are read on the node that fences, at the moment of use; PasswordEnv: its environment has
	// the password.
	Secrets     []string
	PasswordEnv bool
	// Certified says that the server proves by a key of its own that it is the one meant.
	Certified bool
	// CheckTime is how long a check may take; 0 stands for 5 s. Program says that it starts a program.
	CheckTime time.Duration
	Program   bool
}

// AwakeFor is for how long a BMC must have answered every login before its status is trusted: after a restart it may
// call off a running machine for up to a minute.
const AwakeFor = 90 * time.Second

// AwaitingStatus names the stage of a power attempt that waits for AwakeFor to pass. The status report looks for it in
// the attempt's error, because such an attempt succeeds later without an operator.
const AwaitingStatus = "the wait for a reliable status"

// Params says for whom a device is made.
type Params struct {
	// Node is the one that it fences, and UUID asks for the DMI UUID that this one declared, "" if it never did.
	Node ids.Node
	UUID func() string
	Log  *slog.Logger
	// Takeover says that somebody waits for the end of a command, SeenOn that the device read on a moment ago, so that
	// an "off" now is credible. Awake says that it has answered for long, so that its status does not date from before
	// a restart.
	Takeover, SeenOn, Awake bool
	// Unsure says that neither is so: the device may call off a machine that runs. Restarted says that it did not
	// answer a while ago, and so was surely restarted. HeardLately says that the machine was heard a moment ago;
	// otherwise power may have come back to both, and it boots.
	Unsure, Restarted, HeardLately bool
	// Boot is the one that is to end, and SeenBoot says that the device read on since that one began. Lived asks
	// whether any daemon knows that the machine was alive since that daemon began: then a machine that this device has
	// called off all the time may not be dead. Nil stands for no.
	Boot     ids.Boot
	SeenBoot bool
	Lived    func(ctx context.Context) bool
	// Timeout is how long one power operation may take; 0: as long as usual.
	Timeout time.Duration
	// Dial connects to the device by its name or address; nil stands for net.Dialer.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

// Connect connects by Dial, or by net.Dialer.
func (p Params) Connect(ctx context.Context, network, addr string) (net.Conn, error) {
	if p.Dial == nil {
		return (&net.Dialer{}).DialContext(ctx, network, addr)
	}
	return p.Dial(ctx, network, addr)
}

// Device is a fencing.Device with what the daemon asks of its login.
type Device interface {
	fencing.Device
	// CheckPassword says why the password could not be used now. It sends nothing.
	CheckPassword() error
	// LoginRefused reports whether the newest call ended at a login that was refused.
	LoginRefused() bool
	// Close waits until the device is not spoken to any more, for as long as ctx allows.
	Close(ctx context.Context) error
}

// NoLogin is embedded by a Device without a login.
type NoLogin struct{}

// CheckPassword finds nothing wrong.
func (NoLogin) CheckPassword() error { return nil }

// LoginRefused is never so.
func (NoLogin) LoginRefused() bool { return false }

// Close has nothing to wait for.
func (NoLogin) Close(context.Context) error { return nil }
