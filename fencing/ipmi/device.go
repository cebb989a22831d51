// Package ipmi controls a node's power through its BMC, using RMCP+ (IPMI 2.0, "lanplus"). Devices are
// configured with ipmitool options. The protocol is implemented by bougou/go-ipmi, which this package wraps in
// the safeguards that DESIGN.md describes.
package ipmi

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strconv"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/call"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/internal/bounded"
	"github.com/picket-ha/picket/internal/secretfile"
)

// Device controls one machine through its BMC.
type Device struct {
	*call.Device
	// CloseWait is the time limit for the logout, which happens after the call has returned. The default is 1
	// s.
	CloseWait time.Duration

	opts   state.IPMIOpts
	params device.Params
	log    *slog.Logger
	addr   string
	server call.Server

	beforeLogout func() // nil except in tests
}

var _ fencing.Device = (*Device)(nil)

// New returns the device for a node, given options as [Parse] returns them. It does not contact the BMC.
func New(o state.IPMIOpts, params device.Params) *Device {
	if o.Port == 0 {
		o.Port = DefaultPort
	}
	if o.Suite == 0 {
		o.Suite = DefaultSuite
	}
	if o.Privilege == "" {
		o.Privilege = Operator
	}
	if o.Interval <= 0 {
		o.Interval = DefaultInterval
	}
	o.Interval = min(o.Interval, maxInterval*time.Second)
	o.Retries = min(max(o.Retries, 0), maxRetries)
	if params.Log == nil {
		params.Log = slog.New(slog.DiscardHandler)
	}
	d := &Device{
		CloseWait: time.Second,
		opts:      o,
		params:    params,
		log:       params.Log.With("fence", "ipmi", "node", string(params.Node)),
		addr:      net.JoinHostPort(o.Host, strconv.Itoa(int(o.Port))),
	}
	d.server = call.Server{
		Kind:       "BMC",
		Address:    d.addr,
		Trusted:    o.TrustIdentity,
		SilentHint: "check its address, port and cable, and that IPMI over LAN is enabled",
		OtherHint:  "check the BMC's address",
		Login: func(ctx context.Context, register func(call.Conn) bool) (call.Session, error) {
			s, err := d.login(ctx, func(w *guardedConn) bool { return register(w) })
			if err != nil {
				return nil, err
			}
			return s, nil
		},
	}
	d.Device = call.New(d.server, params)
	return d
}

// Describe returns the name of the device, such as "ipmi 10.0.0.1:623 as admin".
func (d *Device) Describe() string { return "ipmi " + d.addr + " as " + d.opts.User }

// authCapabilitiesRequest is a Get Channel Authentication Capabilities request outside a session, which is the
// first packet of every login (IPMI 2.0 sections 13.15 and 22.13).
const authCapabilitiesRequest = "\x06\x00\xff\x07" + "\x00\x00\x00\x00\x00\x00\x00\x00\x00\x09" + "\x20\x18\xc8\x81\x00\x38\x8e\x03\xb6"

// IsReachable reports whether the BMC sends any response over the LAN before ctx is done. It does not log in.
func (d *Device) IsReachable(ctx context.Context) bool {
	const every = 200 * time.Millisecond
	for {
		next := time.Now().Add(every)
		if c, err := d.params.Connect(ctx, "udp", d.addr); err == nil {
			stop := context.AfterFunc(ctx, func() { c.Close() })
			_ = c.SetDeadline(time.Now().Add(d.opts.Interval))
			if _, err = c.Write([]byte(authCapabilitiesRequest)); err == nil {
				_, err = c.Read(make([]byte, 64))
			}
			stop()
			c.Close()
			if err == nil {
				return true
			}
		}
		if !bounded.Sleep(ctx, time.Until(next)) {
			return false
		}
	}
}

// readPassword reads the password from its file or from the environment. It is called on every use, so that a
// changed file takes effect without a restart. Errors name the file but never include its content.
func (d *Device) readPassword() (string, error) {
	o := d.opts
	var pass string
	var err error
	switch {
	case o.PasswordFile != "":
		pass, err = secretfile.ReadLine(o.PasswordFile)
	case o.PasswordEnv:
		pass = os.Getenv("IPMITOOL_PASSWORD")
		if pass == "" {
			pass = os.Getenv("IPMI_PASSWORD")
		}
		if pass == "" {
			err = errors.New("neither IPMITOOL_PASSWORD nor IPMI_PASSWORD is set in the daemon's environment: set one, or use -f FILE")
		}
	default:
		err = errors.New("no password is configured: add -f FILE")
	}
	if err == nil {
		err = checkPassword(pass)
		if err != nil && o.PasswordFile != "" {
			err = fmt.Errorf("password file %s: %w", o.PasswordFile, err)
		}
	}
	if err != nil {
		return "", call.NewError(call.FaultPassword, err, "BMC at "+d.addr+": "+err.Error())
	}
	return pass, nil
}

// CheckPassword returns an error if the password cannot be read or is invalid. It does not contact the BMC.
func (d *Device) CheckPassword() error {
	_, err := d.readPassword()
	return err
}
