package drbd

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// The states of a disk that decide something.
const (
	diskUpToDate     = "UpToDate"
	diskConsistent   = "Consistent" // it was up to date, and has not met the other side since
	diskOutdated     = "Outdated"
	diskInconsistent = "Inconsistent"
	diskNegotiating  = "Negotiating" // it is being attached
	diskDiskless     = "Diskless"
)

// worseDiskState is the lesser of two states of a disk; "" is none yet. What it does not know, such as Failed, is Diskless.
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

// status is what the kernel says of a resource. Of several volumes the worst counts.
type status struct {
	up, primary         bool
	suspendedForFencing bool // writes wait for the handler fence-peer
	suspendedByUser     bool // an administrator has suspended writes
	noQuorum            bool // DRBD 9 has lost its own quorum
	disk                string
	minors              []string
	links               []link
}

// link is the connection to one peer.
type link struct {
	name           string // the host in DRBD 9, "peer" in 8.4
	id             string // its node-id in DRBD 9, 0 in 8.4
	connection     string
	disk           string
	primary        bool
	notReplicating bool  // some volume is not replicated as it is written
	syncTarget     bool  // this node is brought up to date from there
	outOfSyncBytes int64 // bytes that differ
}

func (l link) isConnected() bool { return l.connection == "Connected" }

// isInSync reports whether the peer has every write, and gets each new one before it is acknowledged.
func (l link) isInSync() bool { return l.isConnected() && l.disk == diskUpToDate && !l.notReplicating }

// isIdle reports whether there is no connection, and none is being made or torn down.
func (l link) isIdle() bool { return l.connection == "Connecting" || l.connection == "StandAlone" }

// hasGoodData reports whether the local disk has data that DRBD would promote.
func (s status) hasGoodData() bool { return s.disk == diskUpToDate || s.disk == diskConsistent }

// hasUpToDatePeer reports whether some peer has good data for this node.
func (s status) hasUpToDatePeer() bool {
	return slices.ContainsFunc(s.links, func(l link) bool { return l.isConnected() && l.disk == diskUpToDate })
}

// parseStatus reads the output of 'drbdsetup events2 --now --statistics'.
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

// addObject takes in one object of the resource.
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
		l.syncTarget = l.syncTarget || slices.Contains([]string{"StartingSyncT", "WFBitMapT", "WFSyncUUID", "SyncTarget", "PausedSyncT"}, replication)
		kib, _ := strconv.ParseInt(f["out-of-sync"], 10, 64) // it is left out where it is 0
		l.outOfSyncBytes += kib << 10
	}
}

// findOrAddLink returns the connection of which a line speaks.
func (s *status) findOrAddLink(f map[string]string) *link {
	i := slices.IndexFunc(s.links, func(l link) bool { return l.id == f["peer-node-id"] })
	if i < 0 {
		i, s.links = len(s.links), append(s.links, link{name: f["conn-name"], id: f["peer-node-id"], connection: "StandAlone"})
	}
	return &s.links[i]
}

// justCreatedUUID is the current UUID of metadata that has never had data.
const justCreatedUUID = "0000000000000004"

// parseOrigin reads the current UUIDs in the output of 'drbdadm get-gi'. Their lowest bit says who is the primary.
func parseOrigin(text string) (string, error) {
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
	return strings.Join(slices.Compact(all), "+"), nil // DRBD 9 has a line for each peer
}
