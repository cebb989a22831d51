package postgresql

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/resources"
)

// The standard names of the files with access rules.
const hbaFile, identFile = "pg_hba.conf", "pg_ident.conf"

// configuredRulesFile returns the path from which the server reads the file with the given standard name.
func (s *diskState) configuredRulesFile(standardName string) string {
	parameter := map[string]string{hbaFile: "hba_file", identFile: "ident_file"}[standardName]
	return resolvePath(s.configDir, cmp.Or(s.localSettings[parameter], standardName))
}

// accessRulesFile returns the file that picket edits for the given standard name. The user postgres can set hba_file to
// any path, so root follows it only within the configuration and data directories.
func (s *diskState) accessRulesFile(standardName string) (dir, name string) {
	for _, dir := range []string{s.configDir, s.dataDir} {
		if name, ok := strings.CutPrefix(s.configuredRulesFile(standardName), dir+"/"); ok && dir != "" {
			return dir, name
		}
	}
	return s.configDir, standardName
}

// unmanagedRulesFile returns a file with access rules that the server reads but picket cannot edit, or "".
func (s *diskState) unmanagedRulesFile() string {
	for _, standardName := range []string{hbaFile, identFile} {
		if path := s.configuredRulesFile(standardName); path != filepath.Join(s.accessRulesFile(standardName)) {
			return path
		}
	}
	return ""
}

// The comments that mark the lines that picket has written to pg_hba.conf and pg_ident.conf.
const (
	ownRuleMarker    = " # picket"
	copiedRuleMarker = " # picket: as on the primary"
	// declaredRuleMarker ends with ownRuleMarker, so that these rules are replaced, and never copied, like picket's own.
	declaredRuleMarker = " # from the cluster configuration" + ownRuleMarker
	shieldRuleMarker   = " # this network is not in your listen_addresses" + ownRuleMarker
	dormantRuleMarker  = " # you have not enabled ssl" + ownRuleMarker
)

// ownAccessRules returns the rules that picket itself needs in pg_hba.conf and pg_ident.conf, keyed by file
// name.
func (s *diskState) ownAccessRules(v resources.View) map[string][]string {
	hba := []string{"local all " + localRole + " peer map=picket"}
	if v.Has(state.RulePrivateReplication) && s.supportsTLS() {
		hba = append(hba, "hostnossl replication,all "+remoteRole+" all reject")
	}
	for _, p := range otherNodes(v) {
		for _, a := range p.Addrs {
			hba = append(hba, fmt.Sprintf("host replication,postgres %s %s/%d scram-sha-256", remoteRole, a.WithZone(""), a.BitLen()))
		}
	}
	return map[string][]string{hbaFile: hba, identFile: {"picket root " + localRole}}
}

var (
	ruleLine     = lazyregexp.New(`^(?:[^"#]|"[^"]*")*`)
	continuation = strings.NewReplacer("\\\r\n", "", "\\\n", "")
	// fileReference matches a rule that refers to another file. Such a rule is not copied, because a server
	// that lacks the file would not start.
	fileReference = lazyregexp.New(`^include|[ ,]@`)
)

// parseRules returns the rules in the text of pg_hba.conf or pg_ident.conf, without comments. It omits picket's
// own rules and those that refer to other files.
func parseRules(text string) (list []string) {
	for line := range strings.Lines(continuation.Replace(text)) {
		rule := strings.Join(hbaField.FindAllString(ruleLine.FindString(line), -1), " ")
		if rule != "" && !isMarked(line, ownRuleMarker) && !fileReference.MatchString(rule) {
			list = append(list, rule)
		}
	}
	return list
}

func isMarked(line, marker string) bool { return strings.HasSuffix(strings.TrimSpace(line), marker) }

// hasOwnLines reports whether text has a line that picket needs itself. A rule that was copied from a primary does not count.
func hasOwnLines(text string) bool {
	return slices.ContainsFunc(strings.Split(text, "\n"), func(line string) bool { return isMarked(line, ownRuleMarker) })
}

// withoutMarkedLines returns text without the lines that end with marker.
func withoutMarkedLines(text, marker string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		if !isMarked(line, marker) {
			b.WriteString(strings.TrimSuffix(line, "\n") + "\n")
		}
	}
	return b.String()
}

// mergeRules returns the text of pg_hba.conf or pg_ident.conf with picket's own rules and then the declared ones at
// the beginning, and with the primary's rules that the file lacks at the end. If primary is nil, the rules that were
// copied earlier are kept.
func mergeRules(text string, own, declared, primary []string) string {
	var b strings.Builder
	for _, rule := range own {
		b.WriteString(rule + ownRuleMarker + "\n")
	}
	for _, rule := range declared {
		b.WriteString(rule + declaredRuleMarker + "\n")
	}
	body := withoutMarkedLines(text, ownRuleMarker)
	if primary != nil {
		body = withoutMarkedLines(body, copiedRuleMarker)
	}
	b.WriteString(body)
	has := parseRules(body)
	for _, rule := range primary {
		if !slices.Contains(has, rule) {
			b.WriteString(rule + copiedRuleMarker + "\n")
		}
	}
	return b.String()
}

// isValidHBA reports whether the running server accepts text, the current content of its pg_hba.conf. A mistake must not be
// copied to the standbys, because none of them would start again.
func (d *Database) isValidHBA(ctx context.Context, s *diskState, text string) bool {
	if valid := d.validHBA.Load(); valid != nil && *valid == text {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	rows, err := s.queryOnce(ctx, "select count(*) from pg_hba_file_rules where type is null")
	if again, _ := readFileIn(s.accessRulesFile(hbaFile)); err != nil || rows[0][0] != "0" || again != text {
		return false
	}
	d.validHBA.Store(&text)
	return true
}

// networkRulesDigest returns a value that is equal for two texts of pg_hba.conf that admit the same network clients. The order
// of adjacent rules with the same method does not matter. Rules for replication are often specific to a node.
func networkRulesDigest(text string) string {
	var rules []string
	var method string
	run := 0
	for _, rule := range parseRules(text) {
		fields, problem := parseHBARule(rule)
		if problem != "" || fields[0] == "local" || fields[1] == "replication" {
			continue
		}
		at := 4 + slices.IndexFunc(fields[4:], func(f string) bool { return slices.Contains(hbaMethods, f) })
		if m := strings.Join(fields[at:], " "); m != method {
			method, run = m, len(rules)
		}
		if !slices.Contains(rules, rule) {
			rules = append(rules, rule)
			slices.Sort(rules[run:])
		}
	}
	return fmt.Sprintf("%d rules %s", len(rules), digest(strings.Join(rules, "\n")))
}
