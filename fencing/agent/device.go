// Package agent controls a node's power through a fence agent, which is a fence_NAME program of the kind that
// Debian's fence-agents package installs and Pacemaker uses. The agent reads its action and parameters from
// standard input. A success that the agent reports is trusted only after the power status has been read back.
package agent

import (
	"cmp"
	"context"
	"time"

	"github.com/picket-ha/picket/fencing/agent/known"
	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/fencing/device"
)

// metadataTimeout is the time limit for an agent to print its metadata.
const metadataTimeout = 3 * time.Second

// Device controls one machine through a fence agent.
type Device struct {
	*call.Device
	opts         Options
	trusted      bool
	declaredUUID func() string
	server       call.Server
	callParams   device.Params
	offSemantics known.OffSemantics
}

// New returns the device for a node. It does not run the agent.
func New(o Options, trusted bool, callParams device.Params) *Device {
	if callParams.UUID == nil {
		callParams.UUID = func() string { return "" }
	}
	if callParams.Lived == nil {
		callParams.Lived = func(context.Context) bool { return false }
	}
	d := &Device{opts: o, trusted: trusted, declaredUUID: callParams.UUID, callParams: callParams, offSemantics: known.OffSemanticsOf(o.Agent)}
	d.server = call.Server{
		Kind:       o.Agent,
		Address:    o.describeTarget(),
		Trusted:    trusted,
		SilentHint: "check the agent's parameters and the network path to the device",
		OtherHint:  "check 'port:'",
		Login:      d.login,
	}
	d.Device = call.New(d.server, callParams)
	// Every reading starts a program, which takes longer than any pause between readings.
	_, defaultTimeout := o.powerTimeouts()
	d.PollMin, d.Limit = 100*time.Millisecond, cmp.Or(o.Timeout, defaultTimeout)
	// A platform that runs the machine tracks its state. unprovenOffReason separately decides
	// whether its "off" proves anything. Unsure stays set, because a cloud's API can lag behind a recent start.
	d.SeenOn = d.SeenOn || !d.offSemantics.MayBeStale
	return d
}

// describeTarget returns the address and the port that the agent controls, for use in messages.
func (o *Options) describeTarget() string {
	target := o.get("ip")
	if o.Port != "" {
		if target != "" {
			target += ", "
		}
		target += "port " + toPrintableLine(o.Port)
	}
	if target == "" {
		target = "its device"
	}
	return target
}

// CheckPassword returns an error if the agent cannot be used on this node, for example because it is not
// installed, does not support a configured parameter, or needs a secret that cannot be read. It does not
// contact the device.
func (d *Device) CheckPassword() error {
	ctx, cancel := context.WithTimeout(context.Background(), metadataTimeout)
	defer cancel()
	_, _, err := d.resolvePathAndInput(ctx)
	return err
}

// resolvePathAndInput checks that the agent can be used on this node, and returns its path and its input.
func (d *Device) resolvePathAndInput(ctx context.Context) (path string, in agentInput, err error) {
	if err := d.opts.checkAllowed(); err != nil { // an older version may have accepted these options
		return "", in, d.unusableError(err)
	}
	if path, _, err = findProgram(d.opts.Agent); err != nil {
		return "", in, d.unusableError(err)
	}
	m, err := loadMetadata(ctx, d.opts.Agent)
	if err != nil {
		return "", in, d.unusableError(err)
	}
	if in, err = d.opts.buildInput(m); err != nil {
		return "", in, d.unusableError(err)
	}
	return path, in, nil
}

func (d *Device) unusableError(err error) error {
	return call.NewError(call.FaultPassword, err, d.opts.Agent+" "+err.Error())
}

// login finds the machine and reads its power status. Agents have no sessions, so a status query is the only
// way to learn whether the login works.
func (d *Device) login(ctx context.Context, register func(call.Conn) bool) (call.Session, error) {
	path, in, err := d.resolvePathAndInput(ctx)
	if err != nil {
		return nil, err
	}
	s := &session{Counter: &call.Counter{}, d: d, path: path, in: in, port: d.opts.Port}
	if !register(s.Counter) {
		return nil, d.server.Errorf(call.FaultBusy, nil, "was not contacted because the timeout had expired")
	}
	if err := s.findTarget(ctx); err != nil {
		return nil, err
	}
	on, err := s.readStatus(ctx)
	if err != nil {
		return nil, err
	}
	s.loginReading = &on
	return s, nil
}
