// Package devices lists the kinds of fence devices.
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

// All are the kinds of fence devices. A new one is a package and a line here.
var All = []device.Kind{
	ipmi.Kind,
	agent.Kind,
	libvirt.Kind,
	redfish.Kind,
	proxmox.Kind,
}

func kindIndex(d state.FenceDevice) int {
	return slices.IndexFunc(All, func(k device.Kind) bool { return k.ID == d.Kind() })
}

// InfoOf says where a device is, and what its login needs.
func InfoOf(d state.FenceDevice) device.Info {
	if i := kindIndex(d); i >= 0 {
		return All[i].About(d)
	}
	return device.Info{}
}

// New makes a device. One of a kind that this version does not have fails whatever is asked of it.
func New(d state.FenceDevice, params device.Params) device.Device {
	if i := kindIndex(d); i >= 0 {
		if d.Other != nil {
			params.Timeout = d.Other.Timeout
		}
		return All[i].New(d, params)
	}
	return unsupportedDevice{}
}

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
