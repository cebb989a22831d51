package proxmox

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/picket-ha/picket/fencing"
)

// What Proxmox VE says: each answer is {"data": ...}. Perl decides from case to case whether a number is one or a text.

// flexString is a text, a number or a truth value, as text.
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

// isTrue reads a truth value of Perl.
func (l flexString) isTrue() bool { return l != "" && l != "0" && l != "false" && l != "null" }

// decodeData reads what an answer is about.
func decodeData[T any](body []byte) (T, error) {
	var d struct{ Data *T }
	if err := json.Unmarshal(body, &d); err != nil || d.Data == nil {
		var none T
		return none, errors.New("sent a response that is not from Proxmox VE: check the address and its port")
	}
	return *d.Data, nil
}

// vmEntry is an entry of the list of all machines.
type vmEntry struct {
	ID       flexString `json:"vmid"`
	Node     string
	Type     string
	Template flexString
}

var (
	vmidPattern     = regexp.MustCompile(`^[1-9][0-9]{0,9}$`)
	nodeNamePattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9.-]{0,62}$`)
)

// parseVMList are those that can be switched: no containers, and no templates.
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

// vmConfig are what counts of a machine's configuration.
type vmConfig struct {
	SMBIOS string `json:"smbios1"`
	// Memory is the file that a machine's memory was saved to: the next start goes on from there.
	Memory flexString `json:"vmstate"`
}

// uuid is what the machine itself reads as its DMI UUID, "" where none is set.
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

// vmStatus is what a machine's node says of it.
type vmStatus struct {
	Status, Lock string
	HA           struct{ Managed flexString }
}

// isOn judges a status. Running is whatever has a process: paused, suspended, crashed. A machine without one whose memory
// is kept could go on where it was, without a word to the system in it.
func (s vmStatus) isOn(saved bool) (bool, error) {
	switch {
	case s.Status == "running":
		return true, nil
	case s.Status != "stopped":
		return false, errors.New("reports a state that is neither running nor stopped")
	case saved || s.Lock == "suspending" || s.Lock == "suspended" || s.Lock == "rollback":
		return false, errHibernated // it has quit a moment before it is called suspended (vm_suspend of PVE::QemuServer::RunState)
	}
	return false, nil
}

var errHibernated = errors.New("the VM is hibernated and would resume at its next start")

// taskResult is the result of a task: "" while it runs.
type taskResult string

func parseTaskResult(body []byte) taskResult {
	t, err := decodeData[struct{ Status, ExitStatus string }](body)
	if err != nil || t.Status != "stopped" {
		return ""
	}
	return taskResult(t.ExitStatus)
}

func (o taskResult) succeeded() bool { return o == "OK" || strings.HasPrefix(string(o), "WARNINGS") }

var lockedPattern = regexp.MustCompile(`VM is locked \(([a-z-]{1,20})\)`)

// failureReason says what stopped a task, in our own words: those of a server may hold what it was sent.
func (o taskResult) failureReason() (text string, permanent bool) {
	if m := lockedPattern.FindStringSubmatch(string(o)); m != nil {
		return fmt.Sprintf("the VM is locked (%s), and Proxmox does not stop a locked VM: end that task", m[1]), true
	}
	if strings.Contains(string(o), "got timeout") {
		return "another task, such as a hung shutdown, holds the VM: abort that task", false
	}
	return "the task failed: see its log in Proxmox", false
}
