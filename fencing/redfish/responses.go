package redfish

import (
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/picket-ha/picket/fencing"
)

// This file parses the responses of a BMC as leniently as is safe. A ComputerSystem has hundreds of properties,
// of which only a few matter, and an unrelated property with the wrong type must not prevent fencing.

// link is a reference to another Redfish resource.
type link struct {
	ID string `json:"@odata.id"`
}

// computerSystem holds the parts of a ComputerSystem resource (DSP0268) that matter for fencing.
type computerSystem struct {
	UUID  string // in canonical form, or "" if invalid or a filler
	State string
	// Reset is the path to which power commands are sent. Resets lists the supported reset types. Info is the
	// path of an ActionInfo resource that lists them instead. Each field is empty if the BMC does not provide
	// it.
	Reset  string
	Resets []string
	Info   string
	// Early is true if State reflects the last command instead of the real power state, which only the chassis
	// then reports. Chassis is the path of the chassis, or "" if the system does not link to one.
	Early   bool
	Chassis string
}

func parseSystem(body []byte) (computerSystem, error) {
	var d struct {
		UUID       json.RawMessage
		PowerState json.RawMessage
		Actions    struct {
			Reset struct {
				Target string          `json:"target"`
				Types  json.RawMessage `json:"ResetType@Redfish.AllowableValues"`
				Info   json.RawMessage `json:"@Redfish.ActionInfo"`
			} `json:"#ComputerSystem.Reset"`
		}
		Links         json.RawMessage
		SerialConsole json.RawMessage
	}
	if err := json.Unmarshal(body, &d); err != nil {
		return computerSystem{}, errors.New("no ComputerSystem")
	}
	s := computerSystem{State: stringOrEmpty(d.PowerState), Reset: d.Actions.Reset.Target, Info: stringOrEmpty(d.Actions.Reset.Info)}
	_ = json.Unmarshal(d.Actions.Reset.Types, &s.Resets)
	s.Early, s.Chassis = detectOpenBMC(d.Links, d.SerialConsole)
	// A filler identifies no machine, so it must not cause a mismatch.
	if id, err := fencing.CanonicalUUID(stringOrEmpty(d.UUID)); err == nil && !fencing.IsFillerUUID(id) {
		s.UUID = id
	}
	return s, nil
}

// detectOpenBMC reports whether a system is managed by OpenBMC, judging by the name of its manager or the
// description of its console (see redfish-core/lib/systems.hpp in bmcweb). It also returns the path of the
// system's chassis.
//
// On OpenBMC, PowerState is the state of the host. With x86-power-control, that state is Off as soon as the
// power button is pressed, up to 15 s before the power is cut (see getHostState and ForceOffPulseMs in
// src/power_control.cpp).
func detectOpenBMC(links, console json.RawMessage) (isOpenBMC bool, chassis string) {
	var l struct{ Chassis, ManagedBy []link }
	var c struct {
		SSH struct{ HotKeySequenceDisplay string }
	}
	_, _ = json.Unmarshal(links, &l), json.Unmarshal(console, &c)
	isOpenBMC = strings.Contains(c.SSH.HotKeySequenceDisplay, "~.") ||
		slices.ContainsFunc(l.ManagedBy, func(m link) bool { return path.Base(m.ID) == "bmc" })
	if len(l.Chassis) > 0 {
		chassis = l.Chassis[0].ID
	}
	return isOpenBMC, chassis
}

// stringOrEmpty decodes a JSON string. It returns "" for any other value.
func stringOrEmpty(raw json.RawMessage) (s string) {
	_ = json.Unmarshal(raw, &s)
	return s
}

// isOn interprets the PowerState (DSP0268, Resource.PowerState). Only Off counts as off, because a machine that
// is powering off is still running and a paused one could resume. A missing or undefined state is an error.
func (s computerSystem) isOn() (bool, error) {
	switch s.State {
	case "Off":
		return false, nil
	case "On", "PoweringOn", "PoweringOff", "Paused":
		return true, nil
	case "":
		return false, errors.New("does not report whether the machine is on: it may be starting")
	}
	return false, errors.New("reports a power state that Redfish does not define: check its firmware")
}

// resetTypes lists the idempotent reset types for each operation, in order of preference. It omits the others,
// because a second press of the power button undoes the first and a restart proves nothing.
var resetTypes = map[fencing.Op][]string{fencing.OpOff: {"ForceOff"}, fencing.OpOn: {"On", "ForceOn"}}

// chooseResetType returns the reset type to send for op. If the machine is reported as off, it returns ForceOff
// even if the BMC does not list that type, because some BMCs list only the types that apply to the state that
// they assume.
func (s computerSystem) chooseResetType(op fencing.Op) (string, error) {
	want := resetTypes[op]
	for _, t := range want {
		if len(s.Resets) == 0 || slices.Contains(s.Resets, t) {
			return t, nil
		}
	}
	if s.State == "Off" && op == fencing.OpOff {
		return want[0], nil
	}
	return "", fmt.Errorf("offers no reset of type %s: use another fence device, such as ipmitool",
		strings.Join(want, " or "))
}

// parseMembers parses one page of a collection (DSP0266, partial results). next is the path of the following
// page, or "" on the last page.
func parseMembers(body []byte) (paths []string, next string) {
	var d struct {
		Members []link
		Next    json.RawMessage `json:"Members@odata.nextLink"`
	}
	if json.Unmarshal(body, &d) != nil {
		return nil, ""
	}
	for _, m := range d.Members {
		paths = append(paths, m.ID)
	}
	return paths, stringOrEmpty(d.Next)
}

// parseResetActionInfo returns the reset types that an ActionInfo resource lists.
func parseResetActionInfo(body []byte) []string {
	var d struct {
		Parameters []struct {
			Name            string
			AllowableValues []string
		}
	}
	_ = json.Unmarshal(body, &d)
	for _, p := range d.Parameters {
		if p.Name == "ResetType" {
			return p.AllowableValues
		}
	}
	return nil
}

// isAlreadyInState reports whether an error response states unambiguously that the machine is already in the
// state that op requests. An iDRAC returns 409 with PSU501, which it uses for both states, so the message text
// decides. An iLO returns 400 with an ID that it also uses when it is not ready yet, so the argument decides.
// Other BMCs use ambiguous IDs, such as "ResourceInUse", "NoOperation" and "GeneralError", which do not count.
func isAlreadyInState(op fencing.Op, body []byte) bool {
	var d struct {
		Error struct {
			Info []struct {
				ID      string `json:"MessageId"`
				Message string
				Args    json.RawMessage `json:"MessageArgs"`
			} `json:"@Message.ExtendedInfo"`
		} `json:"error"`
	}
	_ = json.Unmarshal(body, &d)
	for _, m := range d.Error.Info {
		var args []string
		_ = json.Unmarshal(m.Args, &args)
		switch m.ID[strings.LastIndexByte(m.ID, '.')+1:] {
		case "PSU501":
			if strings.Contains(strings.ToLower(m.Message), "already powered "+string(op)) {
				return true
			}
		case "InvalidOperationForSystemState":
			if slices.Contains(args, "Power is "+string(op)) {
				return true
			}
		}
	}
	return false
}
