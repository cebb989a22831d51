package plan

import (
	"slices"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/fencing"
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
	// NoAnswer says that the check received no reply at all.
	NoAnswer bool `json:"no_answer,omitempty"`
	// NoUUID says that the device works, but that only a drill can prove its identity. OK is set once one has.
	NoUUID bool `json:"no_uuid,omitempty"`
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
	return reason.NameNode(d.Detail, string(d.Executor))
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

// IsExcusedCheckFailure reports whether failed check df should not be reported as a fault. That is the case if
// a witness node ran it and the device passed a check by a present member other than the target. A witness node
// often has one NIC and no route to the BMCs. An identity mismatch is never excused.
func IsExcusedCheckFailure(s state.State, all []DeviceFact, df DeviceFact, isPresent func(ids.Node) bool) bool {
	if s.IsReplicaOnly(df.Executor) { // It never fences.
		return !df.OK
	}
	if df.OK || df.Identity == string(fencing.IdentityMismatch) || s.Node(df.Executor) == nil || s.Node(df.Executor).Role != state.Witness {
		return false
	}
	return slices.ContainsFunc(all, func(o DeviceFact) bool {
		x := s.Node(o.Executor)
		return o.Node == df.Node && o.Device == df.Device && o.OK && o.Executor != df.Node && x != nil && x.Role != state.Witness && isPresent(x.Name)
	})
}

// trustWarning is appended to an identity mismatch. OpenBMC, for example, reports its own identity where other
// BMCs report the machine's.
const trustWarning = "; some BMCs report their own identity instead of the machine's: for those, see docs/how-to/fencing.md"

// deviceConditions reports fence devices that failed a check or are configured as trusted, and potential owners
// that have neither a fence device nor a usable watchdog.
func deviceConditions(s state.State, f Facts, v nodeViews) []Condition {
	var out []Condition
	owners := map[ids.Node]bool{}
	for _, g := range s.Config.Groups {
		if !g.Proof().NeedsFencing() {
			continue // The group can fail over without fencing.
		}
		for _, n := range g.Nodes {
			owners[n] = true
		}
	}
	isPresent := func(n ids.Node) bool { x := v.get(n); return x != nil && x.present }
	for _, nc := range s.Config.Nodes {
		if owners[nc.Name] && len(nc.Fence) == 0 && !hasWatchdogProof(s, nc.Name) {
			out = append(out, Condition{string(nc.Name), reason.New(reason.FenceNoDevice, "node", string(nc.Name))})
		}
		for _, d := range nc.Fence {
			if d.Trusted() {
				out = append(out, Condition{string(nc.Name), reason.New(reason.FenceTrusted, "device", d.ID, "node", string(nc.Name))})
			}
			for _, df := range f.Devices {
				if df.Node != nc.Name || df.Device != d.ID || df.Executor == nc.Name || !isPresent(df.Executor) || IsExcusedCheckFailure(s, f.Devices, df, isPresent) {
					continue // Skip irrelevant checks, such as the old results of a node that is not present.
				}
				if df.Identity == string(fencing.IdentityMismatch) {
					r := reason.New(reason.FenceIdentity, "node", string(nc.Name), "why", df.Detail+trustWarning)
					out = append(out, Condition{string(nc.Name), r})
				} else if !df.OK {
					r := reason.New(reason.FenceDeviceFailed, "device", d.ID, "node", string(nc.Name),
						"executor", string(df.Executor), "why", df.Why(), "result", df.failurePhrase())
					out = append(out, Condition{string(nc.Name), r})
				}
			}
		}
	}
	return out
}
