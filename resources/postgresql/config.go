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

// The roles that picket makes: a superuser for root on the same machine, and one for the standbys.
const (
	localRole  = "picket"
	remoteRole = "picket_replication"
)

// settings are those of configuration files, by name.
type settings map[string]string

var (
	settingLine     = regexp.MustCompile(`^\s*([\w.]+)\s*=?\s*(?:'((?:[^']|'')*)'|([^\s#]+))`)
	wildcardAddress = regexp.MustCompile(`[*]|(^|[ ,])(0[.]0[.]0[.]0|::)($|[ ,])`)
)

// parse adds the settings of a file.
func (s settings) parse(text string) settings {
	for line := range strings.Lines(text) {
		if m := settingLine.FindStringSubmatch(line); m != nil {
			s[strings.ToLower(m[1])] = strings.ReplaceAll(m[2], "''", "'") + m[3]
		}
	}
	return s
}

func (s settings) format() string {
	var b strings.Builder
	b.WriteString("# Written by picket, which undoes every change.\n")
	for _, name := range slices.Sorted(maps.Keys(s)) {
		fmt.Fprintf(&b, "%s = '%s'\n", name, strings.ReplaceAll(s[name], "'", "''"))
	}
	return b.String()
}

// removeFrom is the text of a file without the lines that set any of these.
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

// limitDefaults are what a standby needs at least as much of as its primary, with their defaults.
var limitDefaults = map[string]int{
	"max_connections":           100,
	"max_locks_per_transaction": 64,
	"max_prepared_transactions": 0,
	"max_replication_slots":     10,
	"max_wal_senders":           10,
	"max_worker_processes":      8,
}

// inheritedSettings are what a standby takes from its primary where its own files say nothing.
var inheritedSettings = []string{"shared_preload_libraries", "track_commit_timestamp", "wal_level"}

func parseInt(s string) int64 {
	n, _ := strconv.ParseInt(s, 10, 64)
	return n
}

// requiredSettings is what picket sets whatever the role. own is what the node's files say, primary and control are what the
// primary and the data ask for, disk is the size of the file system.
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
		s["wal_keep_size"] = "128MB" // pg_rewind reads the old primary's WAL from before the takeover
	}
	return s
}

// formatStandbyNames is the synchronous_standby_names by which a commit waits for all of these.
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

// parseStandbyNames undoes formatStandbyNames. What somebody else has written waits for nobody in particular.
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

// slotName names that of a node. Slots have fewer characters than nodes.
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

// The ends of the lines of pg_hba.conf and pg_ident.conf that picket has written.
const (
	ownRuleMarker    = " # picket"
	copiedRuleMarker = " # picket: as on the primary"
)

// ownAccessRules is picket's own lines of each file of rules.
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
	// fileReference finds a rule that names a file, which another node may lack: it would not start then.
	fileReference = regexp.MustCompile(`^include|[ ,]@`)
)

// parseRules are the clients' lines of such a file, without comments.
func parseRules(text string) (list []string) {
	for line := range strings.Lines(strings.NewReplacer("\\\r\n", "", "\\\n", "").Replace(text)) {
		rule := strings.Join(strings.Fields(ruleLine.FindString(line)), " ")
		if rule != "" && !strings.HasSuffix(strings.TrimSpace(line), ownRuleMarker) && !fileReference.MatchString(rule) {
			list = append(list, rule)
		}
	}
	return list
}

// mergeRules is such a file with picket's lines first, and last those of the primary that it lacks. With no word of a
// primary, those stay that it has.
func mergeRules(text string, own, primary []string) string {
	var head, body, tail strings.Builder
	for _, rule := range own {
		head.WriteString(rule + ownRuleMarker + "\n")
	}
	for line := range strings.Lines(text) {
		if bare := strings.TrimSpace(line); !strings.HasSuffix(bare, ownRuleMarker) && (primary == nil || !strings.HasSuffix(bare, copiedRuleMarker)) {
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
