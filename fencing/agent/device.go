// Package agent controls a node's power through a fence agent, which is a fence_NAME program of the kind that
// Debian's fence-agents package installs and Pacemaker uses. The agent reads its action and parameters from
// standard input. A success that the agent reports is trusted only after the power status has been read back.
package agent

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/picket-ha/picket/fencing/agent/known"
	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/internal/display"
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
}

// New returns the device for a node. It does not run the agent.
func New(o Options, trusted bool, callParams device.Params) *Device {
	if callParams.UUID == nil {
		callParams.UUID = func() string { return "" }
	}
	if callParams.Lived == nil {
		callParams.Lived = func(context.Context) bool { return false }
	}
	d := &Device{opts: o, trusted: trusted, declaredUUID: callParams.UUID, callParams: callParams}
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
	d.SeenOn = d.SeenOn || !known.OffSemanticsOf(o.Agent).MayBeStale
	return d
}

// describeTarget returns the address and the port that the agent controls, for use in messages.
func (o *Options) describeTarget() string {
	target := o.get("ip")
	if o.Port != "" {
		if target != "" {
			target += ", "
		}
		target += "port " + display.ShortLine(o.Port, 120)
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
	_, err := d.newSession(ctx)
	return err
}

var _ device.Cautioner = (*Device)(nil)

// Caution implements [device.Cautioner].
func (d *Device) Caution() string {
	ctx, cancel := context.WithTimeout(context.Background(), metadataTimeout)
	defer cancel()
	if m, err := loadMetadata(ctx, d.opts.Agent); err == nil && m.unknownVersion != "" {
		return d.opts.Agent + " " + m.unknownVersion
	}
	return ""
}

// newSession checks that the agent can be used on this node, and prepares its input.
func (d *Device) newSession(ctx context.Context) (*session, error) {
	if err := d.opts.checkAllowed(); err != nil { // an older version may have accepted these options
		return nil, d.unusableError(err)
	}
	path, _, err := findProgram(d.opts.Agent)
	if err != nil {
		return nil, d.unusableError(err)
	}
	m, err := loadMetadata(ctx, d.opts.Agent)
	if err != nil {
		return nil, d.unusableError(err)
	}
	if e, applies := m.earlyOff(d.opts.Agent); applies {
		return nil, d.unusableError(errors.New(e.Why + ": " + e.Advice))
	}
	in, err := d.opts.buildInput(m)
	if err != nil {
		return nil, d.unusableError(err)
	}
	return &session{Counter: &call.Counter{}, d: d, path: path, in: in, port: d.opts.Port, offSemantics: m.offSemantics(d.opts.Agent)}, nil
}

func (d *Device) unusableError(err error) error {
	return call.NewError(call.FaultPassword, err, d.opts.Agent+" "+err.Error())
}

// login finds the machine and reads its power status. Agents have no sessions, so a status query is the only
// way to learn whether the login works.
func (d *Device) login(ctx context.Context, register func(call.Conn) bool) (call.Session, error) {
	s, err := d.newSession(ctx)
	if err != nil {
		return nil, err
	}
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
