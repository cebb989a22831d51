package plan

import (
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// DeviceFact is one check of one fence device by one node.
type DeviceFact struct {
	Executor ids.Node      `json:"executor"`
	Node     ids.Node      `json:"node"`
	Device   string        `json:"device"`
	OK       bool          `json:"ok"`
	Identity string        `json:"identity,omitempty"`
	Detail   string        `json:"detail,omitempty"`
	Age      time.Duration `json:"age"`
	// Wait is how long after this check the node logs in again, where the device refuses its login; else 0. Many BMCs
	// block an address after a few refused logins.
	Wait time.Duration `json:"wait,omitempty"`
	// NoAnswer says that the check received no reply at all. Older versions never set it.
	NoAnswer bool `json:"no_answer,omitempty"`
}

// failurePhrase describes what a failed check observed. The name of the node that ran the check follows it.
func (d DeviceFact) failurePhrase() string {
	switch {
	case d.Wait > 0:
		return "rejected the credentials from"
	case d.NoAnswer:
		return "does not answer from"
	}
	return "failed a check from"
}

// Why says what is wrong with the device, and when a refused login is tried again.
func (d DeviceFact) Why() string {
	if d.Wait == 0 {
		return d.detailWithNode()
	}
	return d.detailWithNode() + "; the login is retried in " + formatDuration(max(0, d.Wait-d.Age)) +
		", or immediately when the password file or the device's configuration changes"
}

// detailWithNode is Detail for a reader on any node.
func (d DeviceFact) detailWithNode() string {
	return strings.Replace(d.Detail, " on this node", " on "+string(d.Executor), 1)
}

// deviceCheck returns a node's newest check of a fence device, or nil.
func (f Facts) deviceCheck(executor, node ids.Node, device string) *DeviceFact {
	i := slices.IndexFunc(f.Devices, func(d DeviceFact) bool {
		return d.Executor == executor && d.Node == node && d.Device == device
	})
	if i < 0 {
		return nil
	}
	return &f.Devices[i]
}

// findRecoveredDevice finds a fence device that let nobody in when it was tried last, and whose check by some node has
// succeeded since. That ends the pause of the fence. One that lets executors in and does not do what it is told keeps
// the pause.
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

// loginRefusalReason returns why no node may try a fence device of an open fence now, where that is because they refuse every
// login; "" while one can be tried.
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
