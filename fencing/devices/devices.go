// Package devices lists the supported kinds of fence device and creates devices from their configuration.
package devices

import (
	"context"
	"errors"
	"slices"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/fencing/agent"
	"github.com/picket-ha/picket/fencing/device"
	"github.com/picket-ha/picket/fencing/ipmi"
	"github.com/picket-ha/picket/fencing/libvirt"
	"github.com/picket-ha/picket/fencing/proxmox"
	"github.com/picket-ha/picket/fencing/redfish"
)

// All lists the supported kinds of fence device. To add a kind, write a package for it and add its Kind here.
var All = []device.Kind{
	ipmi.Kind,
	agent.Kind,
	libvirt.Kind,
	redfish.Kind,
	proxmox.Kind,
}

// kindIndex returns the index of d's kind in All, or -1 if this version does not support the kind.
func kindIndex(d state.FenceDevice) int {
	return slices.IndexFunc(All, func(k device.Kind) bool { return k.ID == d.Kind() })
}

// InfoOf returns the address and the login requirements of d. It returns the zero Info if this version does not
// support d's kind.
func InfoOf(d state.FenceDevice) device.Info {
	if i := kindIndex(d); i >= 0 {
		return All[i].About(d)
	}
	return device.Info{}
}

// New creates the device that d configures. If this version does not support d's kind, New returns a device on
// which every check and power operation fails.
func New(d state.FenceDevice, params device.Params) device.Device {
	if i := kindIndex(d); i >= 0 {
		if d.Other != nil {
			params.Timeout = d.Other.Timeout
		}
		return All[i].New(d, params)
	}
	return unsupportedDevice{}
}

// unsupportedDevice is the device for a kind that this version does not support.
type unsupportedDevice struct{ device.NoLogin }

var errUnsupportedKind = errors.New("this version of picket does not support this kind of fence device")

func (unsupportedDevice) Describe() string {
	return "a kind of fence device that this version of picket does not support"
}

func (unsupportedDevice) Verify(context.Context) (fencing.Status, error) {
	return fencing.Status{Identity: fencing.IdentityUnproven}, errUnsupportedKind
}

func (unsupportedDevice) Power(_ context.Context, op fencing.Op, _ fencing.Gate) fencing.Report {
	return fencing.Report{
		Op:       op,
		Outcome:  fencing.OutcomeFailed,
		Identity: fencing.IdentityUnproven,
		Detail:   errUnsupportedKind.Error(),
	}
}
