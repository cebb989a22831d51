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

// What a BMC says, read as leniently as is safe: of a ComputerSystem with hundreds of properties four count, and one of
// another type than the schema's elsewhere in it must not stop a fence.

// link is a reference to another document.
type link struct {
	ID string `json:"@odata.id"`
}

// computerSystem is a ComputerSystem (DSP0268).
type computerSystem struct {
	UUID  string // canonical, or "" where it is none
	State string
	// Reset is where power commands go, Resets the types that are taken there, and Info the document that has them
	// where they are not given here; nil and "": not said.
	Reset  string
	Resets []string
	Info   string
	// Early says that the state tells what was ordered, and not whether the power is gone: only the chassis tells that.
	// Chassis is where that is, "" if the system does not say.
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
	// A filler tells nothing, and is no other machine's.
	if id, err := fencing.CanonicalUUID(stringOrEmpty(d.UUID)); err == nil && !fencing.IsFillerUUID(id) {
		s.UUID = id
	}
	return s, nil
}

// detectOpenBMC reports whether a system is one of OpenBMC's, by the name of its manager or the text of its console (bmcweb,
// redfish-core/lib/systems.hpp), and where its chassis is. There PowerState is the state of the host, and with
// x86-power-control that is Off from the moment when the power button is pressed, for up to 15 s before the power is
// gone (getHostState and ForceOffPulseMs in src/power_control.cpp).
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

// stringOrEmpty is a string, or "" for everything else.
func stringOrEmpty(raw json.RawMessage) (s string) {
	_ = json.Unmarshal(raw, &s)
	return s
}

// isOn judges a PowerState (DSP0268, Resource.PowerState): only Off is off. A machine that is on its way there still
// runs, and one that is paused could run on.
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

// resetTypes are the ones that do what an operation means however often they arrive, the best first. A pushed button
// does the opposite the second time, and a restart proves nothing.
var resetTypes = map[fencing.Op][]string{fencing.OpOff: {"ForceOff"}, fencing.OpOn: {"On", "ForceOn"}}

// chooseResetType chooses the type of reset. A machine that is off is sent the command even if its BMC offers no "off" now:
// some list only what makes sense in the state that they believe in.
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

// parseMembers reads one page of a collection, and where the next one is: "" behind the last (DSP0266, partial
// results).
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

// parseResetActionInfo reads the types of reset from an ActionInfo.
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

// isAlreadyInState reports whether a refusal says only that the machine is in the wanted state: iDRACs answer 409 with PSU501,
// which they have for both states, and iLOs 400 with an id that they also have for one that is not ready yet. The words
// of others may mean anything: ResourceInUse, NoOperation, GeneralError.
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
