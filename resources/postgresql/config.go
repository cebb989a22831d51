package postgresql

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/resources"
)

// The database roles that picket creates: a superuser for root on the same machine, and a replication role for
// the standbys.
const (
	localRole  = "picket"
	remoteRole = "picket_replication"
)

// settings maps the names of PostgreSQL configuration parameters to their values.
type settings map[string]string

var (
	settingLine     = regexp.MustCompile(`^\s*([\w.]+)\s*=?\s*(?:'((?:[^']|'')*)'|([^\s#]+))`)
	wildcardAddress = regexp.MustCompile(`[*]|(^|[ ,])(0[.]0[.]0[.]0|::)($|[ ,])`)
)

// addFromText adds the settings from the text of a configuration file to s, and returns s.
func (s settings) addFromText(text string) settings {
	for line := range strings.Lines(text) {
		if m := settingLine.FindStringSubmatch(line); m != nil {
			s[strings.ToLower(m[1])] = strings.ReplaceAll(m[2], "''", "'") + m[3]
		}
	}
	return s
}

// format returns the settings as the text of a configuration file.
func (s settings) format() string {
	var b strings.Builder
	b.WriteString("# Written by picket, which undoes every change.\n")
	for _, name := range slices.Sorted(maps.Keys(s)) {
		fmt.Fprintf(&b, "%s = '%s'\n", name, strings.ReplaceAll(s[name], "'", "''"))
	}
	return b.String()
}

// removeFrom returns the text of a configuration file without the lines that set any parameter in s.
func (s settings) removeFrom(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		if m := settingLine.FindStringSubmatch(line); m != nil {
			if _, ok := s[strings.ToLower(m[1])]; ok {
				continue
			}
		}
		b.WriteString(line)
	}
	return b.String()
}

// limitDefaults lists the parameters that must be at least as high on a standby as on its primary, with their
// default values.
var limitDefaults = map[string]int{
	"max_connections":           100,
	"max_locks_per_transaction": 64,
	"max_prepared_transactions": 0,
	"max_replication_slots":     10,
	"max_wal_senders":           10,
	"max_worker_processes":      8,
}

// inheritedSettings lists the parameters that a standby copies from its primary unless its own files set them.
var inheritedSettings = []string{"shared_preload_libraries", "track_commit_timestamp", "wal_level"}

// parseInt parses a decimal number. It returns 0 if s is not a number.
func parseInt(s string) int64 {
	n, _ := strconv.ParseInt(s, 10, 64)
	return n
}

// requiredSettings returns the settings that picket enforces on both primaries and standbys. own holds the
// settings from the node's own files. primary and control hold the values that the primary and pg_control
// require. diskSize is the size of the file system in bytes.
func requiredSettings(own, primary, control settings, maxLoss, diskSize int64) settings {
	s := settings{
		"fsync":                       "on",
		"full_page_writes":            "on",
		"hot_standby":                 "on",
		"wal_log_hints":               "on",
		"wal_receiver_timeout":        "5s",
		"wal_retrieve_retry_interval": "1s",
		"restore_command":             "",
		"recovery_min_apply_delay":    "0",
		"recovery_target":             "",
		"recovery_target_lsn":         "",
		"recovery_target_name":        "",
		"recovery_target_time":        "",
		"recovery_target_xid":         "",
		"recovery_target_timeline":    "latest",
	}
	for name, defaultValue := range limitDefaults {
		minimum := max(parseInt(primary[name]), parseInt(control[name]))
		if name == "max_wal_senders" || name == "max_replication_slots" {
			minimum = max(minimum, int64(defaultValue))
		}
		if minimum > parseInt(cmp.Or(own[name], strconv.Itoa(defaultValue))) {
			s[name] = strconv.FormatInt(minimum, 10)
		}
	}
	for _, name := range inheritedSettings {
		if _, set := own[name]; !set && primary[name] != "" {
			s[name] = primary[name]
		}
	}
	if own["wal_level"] == "minimal" {
		s["wal_level"] = "replica"
	}
	if !wildcardAddress.MatchString(own["listen_addresses"]) {
		s["listen_addresses"] = "*"
	}
	if maxLoss == 0 && own["synchronous_commit"] != "remote_apply" {
		s["synchronous_commit"] = "on"
	}
	if cmp.Or(own["max_slot_wal_keep_size"], "-1") == "-1" {
		s["max_slot_wal_keep_size"] = fmt.Sprintf("%dMB", min(max(diskSize/10>>20, 256), 1<<20))
	}
	if own["wal_keep_size"] == "" {
		s["wal_keep_size"] = "128MB" // pg_rewind reads the old primary's WAL from before the failover.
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

var invalidSlotChars = regexp.MustCompile(`[^a-z0-9]`)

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

// The comments that mark the lines that picket has written to pg_hba.conf and pg_ident.conf.
const (
	ownRuleMarker    = " # picket"
	copiedRuleMarker = " # picket: as on the primary"
)

// ownAccessRules returns the rules that picket itself needs in pg_hba.conf and pg_ident.conf, keyed by file
// name.
func ownAccessRules(v resources.View) map[string][]string {
	hba := []string{"local all " + localRole + " peer map=picket"}
	for _, p := range otherNodes(v) {
		for _, a := range p.Addrs {
			hba = append(hba, fmt.Sprintf("host replication,postgres %s %s/%d scram-sha-256", remoteRole, a.WithZone(""), a.BitLen()))
		}
	}
	return map[string][]string{"pg_hba.conf": hba, "pg_ident.conf": {"picket root " + localRole}}
}

var (
	ruleLine = regexp.MustCompile(`^(?:[^"#]|"[^"]*")*`)
	// fileReference matches a rule that refers to another file. Such a rule is not copied, because a server
	// that lacks the file would not start.
	fileReference = regexp.MustCompile(`^include|[ ,]@`)
)

// parseRules returns the rules in the text of pg_hba.conf or pg_ident.conf, without comments. It omits picket's
// own rules and those that refer to other files.
func parseRules(text string) (list []string) {
	for line := range strings.Lines(strings.NewReplacer("\\\r\n", "", "\\\n", "").Replace(text)) {
		rule := strings.Join(strings.Fields(ruleLine.FindString(line)), " ")
		if rule != "" && !strings.HasSuffix(strings.TrimSpace(line), ownRuleMarker) && !fileReference.MatchString(rule) {
			list = append(list, rule)
		}
	}
	return list
}

// mergeRules returns the text of pg_hba.conf or pg_ident.conf with picket's own rules at the beginning, and
// with the primary's rules that the file lacks at the end. If primary is nil, the rules that were copied
// earlier are kept.
func mergeRules(text string, own, primary []string) string {
	var head, body, tail strings.Builder
	for _, rule := range own {
		head.WriteString(rule + ownRuleMarker + "\n")
	}
	for line := range strings.Lines(text) {
		if bare := strings.TrimSpace(line); !strings.HasSuffix(bare, ownRuleMarker) &&
			(primary == nil || !strings.HasSuffix(bare, copiedRuleMarker)) {
			body.WriteString(strings.TrimSuffix(line, "\n") + "\n")
		}
	}
	has := parseRules(body.String())
	for _, rule := range primary {
		if !slices.Contains(has, rule) {
			tail.WriteString(rule + copiedRuleMarker + "\n")
		}
	}
	return head.String() + body.String() + tail.String()
}
