package drbd

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// The disk states that affect decisions.
const (
	diskUpToDate     = "UpToDate"
	diskConsistent   = "Consistent" // was up to date, but has not connected to its peer since
	diskOutdated     = "Outdated"
	diskInconsistent = "Inconsistent"
	diskNegotiating  = "Negotiating" // is being attached
	diskDiskless     = "Diskless"
)

// worseDiskState returns the worse of two disk states. a is an earlier result, or "" if there is none yet. An
// unrecognized state, such as Failed, counts as Diskless.
func worseDiskState(a, b string) string {
	order := []string{diskDiskless, diskNegotiating, diskInconsistent, diskOutdated, diskConsistent, diskUpToDate}
	if b == "Attaching" {
		b = diskNegotiating
	}
	i := max(slices.Index(order, b), 0)
	if a != "" {
		i = min(i, slices.Index(order, a))
	}
	return order[i]
}

// status is the kernel's status of a resource. If the resource has several volumes, the worst one counts.
type status struct {
	up, primary         bool
	suspendedForFencing bool // writes are waiting for the fence-peer handler
	suspendedByUser     bool // an administrator has suspended writes
	noQuorum            bool // DRBD 9 has lost its own quorum
	disk                string
	minors              []string
	links               []link
}

// link is the connection to one peer.
type link struct {
	name           string // the host name in DRBD 9, "peer" in 8.4
	id             string // the peer's node-id in DRBD 9, 0 in 8.4
	connection     string
	disk           string
	primary        bool
	notReplicating bool // at least one volume is not replicated as it is written
	syncTarget     bool // this node is being resynchronized from the peer
	outOfSyncBytes int64
}

func (l link) isConnected() bool { return l.connection == "Connected" }

// isInSync reports whether the peer has every write, and receives each new write before it is acknowledged.
func (l link) isInSync() bool { return l.isConnected() && l.disk == diskUpToDate && !l.notReplicating }

// isDisconnected reports whether there is no connection, and none is being established or torn down.
func (l link) isDisconnected() bool {
	return l.connection == "Connecting" || l.connection == "StandAlone"
}

// hasGoodData reports whether DRBD would promote the local disk without --force.
func (s status) hasGoodData() bool { return s.disk == diskUpToDate || s.disk == diskConsistent }

// hasUpToDatePeer reports whether a connected peer has up-to-date data.
func (s status) hasUpToDatePeer() bool {
	return slices.ContainsFunc(s.links, func(l link) bool { return l.isConnected() && l.disk == diskUpToDate })
}

// parseStatus parses the output of "drbdsetup events2 --now --statistics". It fails if the output is truncated.
func parseStatus(name, text string) (s status, err error) {
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		if len(words) < 2 || words[0] != "exists" {
			continue
		}
		if words[1] == "-" {
			return s, nil
		}
		f := map[string]string{}
		for _, w := range words[2:] {
			k, v, _ := strings.Cut(w, ":")
			f[k] = v
		}
		if f["name"] == name {
			s.addObject(words[1], f)
		}
	}
	return status{}, fmt.Errorf("drbdsetup reported an incomplete status for %s", name)
}

// addObject merges the fields f of one output line, which describes an object of the given type, into the
// status.
func (s *status) addObject(object string, f map[string]string) {
	switch object {
	case "resource":
		s.up, s.primary = true, f["role"] == "Primary"
		s.suspendedForFencing, s.suspendedByUser = strings.Contains(f["suspended"], "fencing"), strings.Contains(f["suspended"], "user")
	case "device":
		s.disk, s.minors = worseDiskState(s.disk, f["disk"]), append(s.minors, f["minor"])
		s.noQuorum = s.noQuorum || f["quorum"] == "no"
	case "connection":
		l := s.findOrAddLink(f)
		l.connection, l.primary = f["connection"], f["role"] == "Primary"
	case "peer-device":
		l, replication := s.findOrAddLink(f), f["replication"]
		l.disk = worseDiskState(l.disk, f["peer-disk"])
		l.notReplicating = l.notReplicating || replication != "Established" && !strings.HasPrefix(replication, "Verify")
		l.syncTarget = l.syncTarget ||
			slices.Contains([]string{"StartingSyncT", "WFBitMapT", "WFSyncUUID", "SyncTarget", "PausedSyncT"}, replication)
		kib, _ := strconv.ParseInt(f["out-of-sync"], 10, 64) // The field is omitted when it is 0.
		l.outOfSyncBytes += kib << 10
	}
}

// findOrAddLink returns the connection that the fields of an output line refer to, and adds it if it is new.
func (s *status) findOrAddLink(f map[string]string) *link {
	i := slices.IndexFunc(s.links, func(l link) bool { return l.id == f["peer-node-id"] })
	if i < 0 {
		i, s.links = len(s.links), append(s.links, link{name: f["conn-name"], id: f["peer-node-id"], connection: "StandAlone"})
	}
	return &s.links[i]
}

// justCreatedUUID is the current UUID of metadata that has never had data.
const justCreatedUUID = "0000000000000004"

// parseCurrentUUIDs extracts the current UUIDs from the output of "drbdadm get-gi". It clears their lowest bit, which
// marks the primary, so that equal data yields equal results.
func parseCurrentUUIDs(text string) (string, error) {
	var all []string
	for line := range strings.Lines(text) {
		word, _, _ := strings.Cut(strings.TrimSpace(line), ":")
		if n, err := strconv.ParseUint(word, 16, 64); err == nil && len(word) == len(justCreatedUUID) {
			all = append(all, fmt.Sprintf("%016X", n&^1))
		}
	}
	if len(all) == 0 {
		return "", fmt.Errorf("the output of drbdadm get-gi contains no UUID: %.80q", text)
	}
	return strings.Join(slices.Compact(all), "+"), nil // DRBD 9 prints one line per peer.
}
