// Package ids defines the identifiers that picket's packages share: node, boot, incarnation, group, resource
// and epoch. It imports no other picket package, reads no clock and performs no I/O.
package ids

import (
	"fmt"
	"strings"

	"github.com/picket-ha/picket/internal/display"
)

// Length limits for identifiers. CheckName and CheckBoot also allow only a small set of characters, because
// identifiers appear in file names, certificates and log lines.
const (
	// MaxName is the maximum length in bytes of a node, group or cluster name. It is the limit for a DNS label
	// (RFC 1035, section 2.3.4).
	MaxName = 63
	// MaxBoot is the maximum length in bytes of a boot ID. The kernel's boot IDs have 36 bytes.
	MaxBoot = 64
)

// Node is the name of a node, unique in its cluster.
type Node string

// Group is the name of a resource group, unique in its cluster.
type Group string

// Resource identifies a resource in the form KIND:NAME, such as "ip:192.168.60.200". Each resource belongs to
// exactly one group.
type Resource string

// Boot identifies one boot of a machine. It is the content of /proc/sys/kernel/random/boot_id (see random(4)).
type Boot string

// Epoch is the Raft log index of a Grant, and serves as the fencing token of that ownership. Zero means that
// there is no owner.
type Epoch uint64

// Incarnation identifies one run of the daemon on one boot of a node. Gen is the Raft log index of the NodeUp
// entry with which the process announced itself, or zero before it has done so.
type Incarnation struct {
	Node Node   `json:"node"`
	Boot Boot   `json:"boot"`
	Gen  uint64 `json:"gen"`
}

// IsZero reports whether i is the zero Incarnation, which identifies no node.
func (i Incarnation) IsZero() bool { return i == Incarnation{} }

// SameBoot reports whether two incarnations belong to the same boot of the same node. A fence applies to a
// boot, regardless of the generation (rule 10).
func (i Incarnation) SameBoot(o Incarnation) bool { return i.Node == o.Node && i.Boot == o.Boot }

// String formats i as node/boot/generation, with the boot ID shortened to eight bytes. It formats the zero
// Incarnation as "-".
func (i Incarnation) String() string {
	if i.IsZero() {
		return "-"
	}
	b := string(i.Boot)
	if len(b) > 8 {
		b = b[:8]
	}
	return fmt.Sprintf("%s/%s/%d", i.Node, b, i.Gen)
}

// Strings converts names to strings. The result is never nil.
func Strings[T ~string](names []T) []string {
	out := make([]string, len(names))
	for i, n := range names {
		out[i] = string(n)
	}
	return out
}

// CheckName returns an error if name is not a valid node, group or cluster name. The error begins with label,
// such as "node name". A valid name has 1 to 63 characters from a-z, 0-9 and '-', begins with a letter and does
// not end with '-'. This is the rule of RFC 1035, section 2.3.1, restricted to lowercase.
func CheckName(label, name string) error {
	switch {
	case name == "":
		return fmt.Errorf("%s is empty: give it a name such as %q", label, "node1")
	case len(name) > MaxName:
		return fmt.Errorf("%s is %d bytes long: at most %d are allowed", label, len(name), MaxName)
	case name[0] < 'a' || name[0] > 'z':
		return fmt.Errorf("%s %q must begin with a letter a-z", label, display.Truncate(name, 40))
	case strings.HasSuffix(name, "-"):
		return fmt.Errorf("%s %q must not end with '-'", label, display.Truncate(name, 40))
	}
	for _, c := range name {
		if (c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '-' {
			return fmt.Errorf("%s %q contains %q: only a-z, 0-9 and '-' are allowed", label, display.Truncate(name, 40), c)
		}
	}
	return nil
}

// CheckBoot returns an error unless b has 1 to MaxBoot characters from a-z, 0-9 and '-'.
func CheckBoot(b Boot) error {
	if b == "" || len(b) > MaxBoot {
		return fmt.Errorf("boot id is %d bytes long: 1 to %d are allowed", len(b), MaxBoot)
	}
	for _, c := range []byte(b) {
		if (c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '-' {
			return fmt.Errorf("boot id holds %q: only a-z, 0-9 and '-' are allowed", c)
		}
	}
	return nil
}
