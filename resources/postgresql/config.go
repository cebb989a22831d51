package postgresql

import (
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/resources"
)

// The database roles that picket creates: a superuser for root on the same machine, and a replication role for
// the standbys.
const (
	localRole  = "picket"
	remoteRole = "picket_replication"
)

var wildcardAddress = lazyregexp.New(`[*]|(^|[ ,])(0[.]0[.]0[.]0|::)($|[ ,])`)

// inheritedSettings lists the parameters that a standby copies from its primary unless its own files set them.
var inheritedSettings = []string{"port", "shared_preload_libraries", "track_commit_timestamp", "wal_level"}

// parseInt parses a decimal number. It returns 0 if s is not a number.
func parseInt(s string) int64 {
	n, _ := strconv.ParseInt(s, 10, 64)
	return n
}

// requiredSettings returns the settings that picket enforces on both primaries and standbys. own holds the
// settings from the node's own files and from the cluster configuration, and primary those of the primary.
// retention is the result of volume.retentionLimit.
func requiredSettings(own, primary settings, maxLoss, retention int64) settings {
	s := settings{
		"fsync":                    "on",
		"full_page_writes":         "on",
		"hot_standby":              "on",
		"wal_log_hints":            "on",
		"restore_command":          "",
		"recovery_min_apply_delay": "0",
		"recovery_target":          "",
		"recovery_target_lsn":      "",
		"recovery_target_name":     "",
		"recovery_target_time":     "",
		"recovery_target_xid":      "",
		"recovery_target_timeline": "latest",
	}
	for _, name := range inheritedSettings {
		if _, set := own[name]; !set && primary[name] != "" {
			s[name] = primary[name]
		}
	}
	if own["wal_level"] == "minimal" {
		s["wal_level"] = "replica"
	}
	if maxLoss == 0 && own["synchronous_commit"] != "remote_apply" {
		s["synchronous_commit"] = "on"
	}
	for name, value := range (settings{ // These are only defaults.
		"max_slot_wal_keep_size":      fmt.Sprintf("%dMB", retention>>20),
		"wal_keep_size":               fmt.Sprintf("%dMB", min(retention/2>>20, 128)), // pg_rewind reads the old primary's WAL from before the failover.
		"wal_receiver_timeout":        "5s",
		"wal_retrieve_retry_interval": "1s",
	}) {
		if _, set := own[name]; !set {
			s[name] = value
		}
	}
	return s
}

// formatStandbyNames returns the value of synchronous_standby_names that makes a commit wait for all the given
// nodes.
func formatStandbyNames(nodes []ids.Node) string {
	if len(nodes) == 0 {
		return ""
	}
	var quoted []string
	for _, n := range slices.Sorted(slices.Values(nodes)) {
		quoted = append(quoted, `"`+string(n)+`"`)
	}
	return fmt.Sprintf("FIRST %d (%s)", len(nodes), strings.Join(quoted, ", "))
}

// parseStandbyNames is the inverse of formatStandbyNames. It returns nil for a value in any other form, because
// such a value does not guarantee that commits wait for any particular node.
func parseStandbyNames(setting string) (nodes []ids.Node) {
	for i, part := range strings.Split(setting, `"`) {
		if i%2 == 1 {
			nodes = append(nodes, ids.Node(part))
		}
	}
	if formatStandbyNames(nodes) != setting {
		return nil
	}
	return nodes
}

var invalidSlotChars = lazyregexp.New(`[^a-z0-9]`)

// slotName returns the name of a node's replication slot. Slot names allow fewer characters than node names, so
// a name that must be altered gets a checksum to keep it unique.
func slotName(n ids.Node) string {
	plain := invalidSlotChars.ReplaceAllString(string(n), "_")
	if plain == string(n) && len(plain) <= 40 {
		return "picket_" + plain
	}
	return fmt.Sprintf("picket_%.40s_%08x", plain, crc32.ChecksumIEEE([]byte(n)))
}

func otherNodes(v resources.View) []resources.Peer {
	return slices.DeleteFunc(slices.Clone(v.Nodes), func(p resources.Peer) bool { return p.Name == v.Self })
}
