package plan

import (
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// DeviceFact is the result of the latest check of one of Node's fence devices, run by Executor.
type DeviceFact struct {
	Executor ids.Node      `json:"executor"`
	Node     ids.Node      `json:"node"`
	Device   string        `json:"device"`
	OK       bool          `json:"ok"`
	Identity string        `json:"identity,omitempty"`
	Detail   string        `json:"detail,omitempty"`
	Age      time.Duration `json:"age"`
	// Wait is how long after this check the executor will log in again, if the device rejected its login, and
	// otherwise 0. Many BMCs block an address after a few rejected logins.
	Wait time.Duration `json:"wait,omitempty"`
	// NoAnswer says that the check received no reply at all. Older versions never set it.
	NoAnswer bool `json:"no_answer,omitempty"`
}

// failurePhrase describes what a failed check observed. In a message, the executor's name follows the phrase.
func (d DeviceFact) failurePhrase() string {
	switch {
	case d.Wait > 0:
		return "rejected the credentials from"
	case d.NoAnswer:
		return "does not answer from"
	}
	return "failed a check from"
}

// Why describes what is wrong with the device and, if it rejected the login, when the login will be retried.
func (d DeviceFact) Why() string {
	if d.Wait == 0 {
		return d.detailWithNode()
	}
	return d.detailWithNode() + "; the login is retried in " + formatDuration(max(0, d.Wait-d.Age)) +
		", or immediately when the password file or the device's configuration changes"
}

// detailWithNode returns Detail with "this node" replaced by the executor's name, so that it is correct when
// displayed on any node.
func (d DeviceFact) detailWithNode() string {
	return strings.Replace(d.Detail, " on this node", " on "+string(d.Executor), 1)
}

// deviceCheck returns the executor's latest check of one of node's fence devices, or nil.
func (f Facts) deviceCheck(executor, node ids.Node, device string) *DeviceFact {
	i := slices.IndexFunc(f.Devices, func(d DeviceFact) bool {
		return d.Executor == executor && d.Node == node && d.Device == device
	})
	if i < 0 {
		return nil
	}
	return &f.Devices[i]
}

// findRecoveredDevice returns a fence device whose latest attempt failed before it could log in, and an
// executor whose check of that device has succeeded since. Such a check ends the fence's backoff. A device that
// accepts logins but does not carry out commands passes its checks too, so it does not end the backoff. The
// results are empty if there is no such device.
func findRecoveredDevice(f Facts, v nodeViews, fe *state.Fence, ff FenceFact) (device string, executor ids.Node) {
	for _, dev := range devicesByLevel(fe) {
		attempts := slices.Clone(fe.Attempts)
		attempts = slices.DeleteFunc(attempts, func(a state.Attempt) bool { return a.Device != dev.ID || a.Former })
		if len(attempts) == 0 {
			continue
		}
		if r := attempts[len(attempts)-1].Report; r == nil || r.Login > 0 {
			continue
		}
		for _, x := range v {
			d := f.deviceCheck(x.node.Name, fe.Target.Node, dev.ID)
			if x.canExecuteFence(fe.Target.Node) && d != nil && d.OK && d.Age < ff.SinceEnd && (executor == "" || x.self) {
				device, executor = dev.ID, x.node.Name
			}
		}
		if executor != "" {
			return device, executor
		}
	}
	return "", ""
}

// loginRefusalReason explains why no node may try any device of an open fence now, if the cause is that the
// devices reject the logins. It describes the login that will be retried first. It returns "" if a device can
// be tried.
func loginRefusalReason(f Facts, v nodeViews, fe *state.Fence) string {
	why, left := "", time.Duration(0)
	for _, dev := range fe.Devices {
		if chooseExecutor(f, v, fe.Target.Node, dev.ID, 0) != "" {
			return ""
		}
		for _, x := range v {
			d := f.deviceCheck(x.node.Name, fe.Target.Node, dev.ID)
			if x.canExecuteFence(fe.Target.Node) && d != nil && d.Wait > 0 && (why == "" || d.Wait-d.Age < left) {
				why, left = d.Why(), d.Wait-d.Age
			}
		}
	}
	return why
}
