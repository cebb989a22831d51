package proxmox

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/picket-ha/picket/fencing"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

// This file parses the responses of Proxmox VE. Every response has the form {"data": ...}. The server is
// written in Perl, and encodes a number sometimes as a JSON number and sometimes as a string.

// flexString decodes a JSON string, number or boolean as a string.
type flexString string

func (l *flexString) UnmarshalJSON(b []byte) error {
	var s string
	if json.Unmarshal(b, &s) == nil {
		*l = flexString(s)
	} else if len(b) > 0 && b[0] != '{' && b[0] != '[' {
		*l = flexString(b)
	}
	return nil
}

// isTrue interprets l as a Perl boolean.
func (l flexString) isTrue() bool { return l != "" && l != "0" && l != "false" && l != "null" }

// decodeData decodes the "data" member of a response.
func decodeData[T any](body []byte) (T, error) {
	var d struct{ Data *T }
	if err := json.Unmarshal(body, &d); err != nil || d.Data == nil {
		var none T
		return none, errors.New("sent a response that is not from Proxmox VE: check the address and its port")
	}
	return *d.Data, nil
}

// vmEntry is one entry in the cluster's list of machines.
type vmEntry struct {
	ID       flexString `json:"vmid"`
	Node     string
	Type     string
	Template flexString
}

var (
	vmidPattern     = lazyregexp.New(`^[1-9][0-9]{0,9}$`)
	nodeNamePattern = lazyregexp.New(`^[A-Za-z0-9][A-Za-z0-9.-]{0,62}$`)
)

// parseVMList returns the machines in the list whose power can be controlled. It omits containers, templates,
// and entries with an invalid ID or node name.
func parseVMList(body []byte) ([]vmEntry, error) {
	all, err := decodeData[[]vmEntry](body)
	var list []vmEntry
	for _, g := range all {
		if g.Type == "qemu" && !g.Template.isTrue() && vmidPattern.MatchString(string(g.ID)) && nodeNamePattern.MatchString(g.Node) {
			list = append(list, g)
		}
	}
	return list, err
}

// vmConfig holds the parts of a machine's configuration that matter for fencing.
type vmConfig struct {
	SMBIOS string `json:"smbios1"`
	// Memory is the file to which the machine's memory was saved, if any. The next start resumes from that
	// file.
	Memory flexString `json:"vmstate"`
}

// uuid returns the DMI UUID that the guest sees, or "" if none is set.
func (s vmConfig) uuid() string {
	for part := range strings.SplitSeq(s.SMBIOS, ",") {
		if v, ok := strings.CutPrefix(strings.TrimSpace(part), "uuid="); ok {
			if id, err := fencing.CanonicalUUID(v); err == nil {
				return id
			}
		}
	}
	return ""
}

// vmStatus is the status of a machine, as reported by the Proxmox node that hosts it.
type vmStatus struct {
	Status, Lock string
	HA           struct{ Managed flexString }
}

// isOn reports whether the machine is on. Proxmox reports every machine that has a process as running, even if
// it is paused, suspended or crashed. For a stopped machine whose memory is saved, isOn returns errHibernated,
// because the machine could resume without its operating system noticing the interruption.
func (s vmStatus) isOn(saved bool) (bool, error) {
	switch {
	case s.Status == "running":
		return true, nil
	case s.Status != "stopped":
		return false, errors.New("reports a state that is neither running nor stopped")
	case saved || s.Lock == "suspending" || s.Lock == "suspended" || s.Lock == "rollback":
		// QEMU exits shortly before the lock changes to "suspended" (see vm_suspend in
		// PVE/QemuServer/RunState.pm).
		return false, errHibernated
	}
	return false, nil
}

var errHibernated = errors.New("the VM is hibernated and would resume at its next start")

// taskResult is the exit status of a Proxmox task, or "" while the task is running.
type taskResult string

func parseTaskResult(body []byte) taskResult {
	t, err := decodeData[struct{ Status, ExitStatus string }](body)
	if err != nil || t.Status != "stopped" {
		return ""
	}
	return taskResult(t.ExitStatus)
}

func (o taskResult) succeeded() bool { return o == "OK" || strings.HasPrefix(string(o), "WARNINGS") }

// wasLockedOut reports whether the task has failed because another one holds the machine.
func (o taskResult) wasLockedOut() bool { return strings.Contains(string(o), "got timeout") }

var lockedPattern = lazyregexp.New(`VM is locked \(([a-z-]{1,20})\)`)

// failureReason explains why a task failed, and reports whether a retry is pointless. It does not quote the
// server's message, which could echo the secret.
func (o taskResult) failureReason() (text string, permanent bool) {
	if m := lockedPattern.FindStringSubmatch(string(o)); m != nil {
		return fmt.Sprintf("the VM is locked (%s), and Proxmox does not stop a locked VM: end that task", m[1]), true
	}
	if o.wasLockedOut() {
		return "another task holds the VM: abort it if it is a shutdown, but not if it is a stop", false
	}
	return "the task failed: see its log in Proxmox", false
}
