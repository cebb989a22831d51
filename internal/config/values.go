package config

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/display"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

// field is one key-value pair of a mapping.
type field struct {
	name string
	key  *yaml.Node
	val  *yaml.Node
	// siblingLines maps every key of the same mapping to its line number.
	siblingLines map[string]int
}

// valueOrKey returns the node at which to report a problem with f's value: the value, or the key if the value
// is missing.
func (f field) valueOrKey() *yaml.Node {
	if isNull(f.val) {
		return f.key
	}
	return f.val
}

// keySet describes the keys that a mapping accepts, and the advice for other keys.
type keySet struct {
	known   []string
	planned []string // rejected as not supported by this version
	// suggestable is the subset of known that advice may suggest, such as the keys of the entry's kind. If it
	// is nil, any known key may be suggested.
	suggestable []string
	// hints holds the advice for specific keys that belong elsewhere.
	hints map[string]string
	// fallbackAdvice is the advice for a key that resembles no known key.
	fallbackAdvice string
}

// with returns k for a mapping that has the given keys.
func (k keySet) with(known []string) keySet {
	k.known = known
	return k
}

// knownFields returns the fields whose keys are in k.known, and records an error for each of the others.
func (d *document) knownFields(fields []field, subject string, k keySet) []field {
	return slices.DeleteFunc(fields, func(f field) bool { return !d.checkKey(f, subject, k) })
}

func fieldsAmong(fields []field, names []string) []field {
	return slices.DeleteFunc(slices.Clone(fields), func(f field) bool { return !slices.Contains(names, f.name) })
}

func fieldsByName(fields []field) map[string]field {
	byName := make(map[string]field, len(fields))
	for _, f := range fields {
		byName[f.name] = f
	}
	return byName
}

// readMapping returns the fields of a mapping in file order. An empty value has no fields. It records an error
// for any other kind of value, and for a duplicate key.
//
// As in the other read methods, subject describes the value in messages, and example is the advice on what to
// write.
func (d *document) readMapping(n *yaml.Node, subject, example string) []field {
	if isNull(n) {
		return nil
	}
	if !isMapping(n) {
		if !d.omitError() {
			d.fail(n, cmp.Or(adviceForList(n), "write "+example), "%s must be a mapping of keys to values, not %s", subject, describeValue(n))
		}
		return nil
	}
	var out []field
	seen := map[string]int{}
	for _, v := range mappingPairs(n) {
		name, ok := scalarText(v.Key)
		if !ok {
			d.fail(v.Key, "", "a key of %s must be plain text", subject)
			continue
		}
		line, _ := positionOf(v.Key)
		if first, dup := seen[name]; dup {
			if d.omitError() {
				continue
			}
			fix := "merge the two into one"
			if first != line && d.line(first) == d.line(line) && d.adviceToRemove(field{key: v.Key, val: v.Value}) == removeThisLine {
				fix = removeThisLine
			}
			d.fail(v.Key, fix, "key '%s' appears twice in %s (first on line %d)",
				clip(name), subject, first)
			continue
		}
		seen[name] = line
		out = append(out, field{name: name, key: v.Key, val: v.Value, siblingLines: seen})
	}
	return out
}

// checkKey reports whether f's key is in k.known. If it is not, checkKey records an error with the most
// specific advice available.
func (d *document) checkKey(f field, subject string, k keySet) bool {
	for _, n := range k.known {
		if f.name == n {
			return true
		}
	}
	if d.omitError() {
		return false
	}
	for _, n := range k.planned {
		if f.name == n {
			d.fail(f.key, "remove it", "'%s' in %s is not supported by this version of picket", n, subject)
			return false
		}
	}
	if h := k.hints[f.name]; h != "" {
		d.fail(f.key, h, "'%s' is not allowed in %s", redactAndClip(f.name), subject)
		return false
	}
	if s, dash := strings.CutPrefix(f.name, "-"); dash && slices.Contains(k.known, s) {
		d.fail(f.key, "write '- "+s+"'", "a space is missing after the dash")
		return false
	}
	suggestable := k.known
	if k.suggestable != nil {
		suggestable = k.suggestable
	}
	unknown := fmt.Sprintf("unknown key '%s' in %s", redactAndClip(f.name), subject)
	setting, kind, intended := findOtherManagerSetting(f.name), guessKindFromKeys(f.val), resolveSynonym(f.name, suggestable)
	switch {
	case !d.isNodeFile && d.isCustomHealthCheck(f) && (intended != "checks" || !slices.ContainsFunc(entryKeys(f.val), isCheckKind)):
		d.fail(f.key, d.adviceToRemove(f)+": "+customCheckAdvice, "%s", unknown)
	case intended != "":
		d.failMisnamedKey(f, intended, "write '%s' instead", unknown)
	case setting != nil && d.isNodeFile:
		d.fail(f.key, d.adviceToRemove(f), "'%s' is a setting of %s, not a key of %s", f.name, setting.product, subject)
	case setting != nil:
		d.fail(f.key, d.adviceToRemove(f)+": "+setting.advice, "'%s' is a setting of %s, not a key of %s", f.name, setting.product, subject)
	case kind != "" && !d.isNodeFile:
		d.fail(f.key, "if it is a "+kind+", indent it and its contents so that it is under '"+kind+"s:'", "%s", unknown)
	case f.name == "group" && slices.Contains(suggestable, "groups") && len(mappingKeys(f.val)) > 0: // In node.yaml, it is a Unix group.
		d.failMisnamedKey(f, "groups", didYouMean, unknown)
	case d.adviceForMisplacedKey(f.name) != "":
		d.fail(f.key, d.adviceForMisplacedKey(f.name), "'%s' is not allowed in %s", f.name, subject)
	case closestWord(f.name, suggestable) != "":
		d.failMisnamedKey(f, closestWord(f.name, suggestable), didYouMean, unknown)
	case !d.isNodeFile && k.fallbackAdvice == "" && slices.Contains(checkOnlyKeys, f.name):
		d.fail(f.key, d.adviceToRemove(f)+": it belongs to an entry of a group's 'checks:' (docs/reference/checks.md)", "%s", unknown)
	default:
		d.fail(f.key, cmp.Or(k.fallbackAdvice, "the valid keys are "+strings.Join(suggestable, ", ")), "%s", unknown)
	}
	return false
}

// failMisnamedKey records an error for f, whose key was probably meant to be key. It proposes that correction
// unless the mapping already has key.
func (d *document) failMisnamedKey(f field, key, advice, text string) {
	if line, has := f.siblingLines[key]; has {
		fix := "merge the two into one" // Deleting a mapping or a list would lose its entries.
		if _, isScalar := scalarText(f.val); isScalar {
			fix = "keep only one of the two"
		}
		d.fail(f.key, fmt.Sprintf("if it means '%s', %s; the other is on line %d", key, fix, line), "%s", text)
		return
	}
	d.fail(f.key, fmt.Sprintf(advice, key), "%s", text)
}

const removeThisLine = "remove this line"

// adviceToRemove returns advice to remove f. The advice is removeThisLine if f occupies exactly one line.
func (d *document) adviceToRemove(f field) string {
	line := d.line(f.key.Line)
	startsLine := len(line)-len(strings.TrimLeft(line, " ")) == f.key.Column-1
	endsOnLine := isNull(f.val) || lastLine(f.val) == f.key.Line && strings.Contains(line, f.val.Value) && !isTextBlock(f.val)
	if startsLine && endsOnLine && strings.Count(line, "{")+strings.Count(line, "[") == strings.Count(line, "}")+strings.Count(line, "]") {
		return removeThisLine
	}
	return "remove the key and its value"
}

// readList returns the entries of a list. An empty value has no entries, and a mapping counts as a single
// entry. It records an error for any other value.
func (d *document) readList(n *yaml.Node, subject, example string) []*yaml.Node {
	if isNull(n) {
		return nil
	}
	switch {
	case isList(n):
		return n.Content
	case d.isMeantAsList(n):
		d.fail(n, "replace { and } with [ and ]", "%s must be a list, not a mapping", subject)
		return nil
	case isMapping(n): // This is a single entry without its dash.
		return []*yaml.Node{n}
	}
	if !d.omitError() {
		d.fail(n, "write "+example, "%s must be a list, not %s", subject, describeValue(n))
	}
	return nil
}

// readText returns the value of f exactly as written. It records an error and returns false unless the value is
// a single-line scalar.
func (d *document) readText(f field, subject, example string) (string, bool) {
	if isNull(f.val) {
		d.fail(f.key, "write "+example, "%s has no value", subject)
		return "", false
	}
	s, ok := scalarText(f.val)
	if !ok {
		d.fail(f.val, "write "+example, "%s must be a single line of text, not %s", subject, describeValue(f.val))
	}
	return s, ok
}

// readBool reads true or false. Words such as "on" and "yes" are strings in YAML 1.2, so they are rejected with
// a correction.
func (d *document) readBool(f field, subject string) bool {
	s, _ := scalarText(f.val)
	switch word := strings.ToLower(s); {
	case word == "true" || word == "false":
		return word == "true"
	case slices.Contains(wordsForOn, word), slices.Contains(wordsForOff, word):
		intended := strconv.FormatBool(slices.Contains(wordsForOn, word))
		d.fail(f.val, "write "+intended, "%s must be true or false", subject)
	default:
		d.fail(f.valueOrKey(), "write true or false", "%s must be true or false", subject)
	}
	return false
}

// Words that users commonly write to turn a setting on or off.
var (
	wordsForOn  = []string{"on", "yes", "y", "true", "enabled", "enable"}
	wordsForOff = []string{"off", "no", "n", "false", "disabled", "disable", "none", "never"}
)

// readDuration reads a Go duration, such as "200ms" or "1m30s", between lo and hi inclusive. It returns def on
// error.
func (d *document) readDuration(f field, subject string, def, lo, hi time.Duration) time.Duration {
	example := "a duration with its unit, such as " + display.Duration(exampleDuration(def, lo, hi))
	s, ok := d.readText(f, subject, example)
	if !ok {
		return def
	}
	v, err := time.ParseDuration(s)
	if err != nil {
		advice, readings := guessDurations(s)
		var inRange []string
		for _, r := range readings {
			if v, _ = time.ParseDuration(r); v >= lo && v <= hi {
				inRange = append(inRange, r)
			}
		}
		if len(inRange) > 0 {
			d.fail(f.val, fmt.Sprintf(advice, display.Or(inRange)), "%s: '%s' is not a duration", subject, clip(s))
			return def
		}
		if len(readings) != 1 {
			d.fail(f.val, "write "+example, "%s: '%s' is not a duration from %s to %s", subject, clip(s), display.Duration(lo), display.Duration(hi))
			return def
		}
	}
	if v < lo || v > hi {
		d.fail(f.valueOrKey(), "", "%s is %s, but must be between %s and %s", subject, display.Duration(v), display.Duration(lo), display.Duration(hi))
		return def
	}
	return v
}

var (
	quantityPattern = lazyregexp.New(`^([0-9]+(?:[.,][0-9]+)?)\s*([a-z]*)$`)
	durationUnits   = map[string]time.Duration{"ms": time.Millisecond, "msec": time.Millisecond, "millisecond": time.Millisecond,
		"s": time.Second, "sec": time.Second, "second": time.Second, "m": time.Minute, "min": time.Minute,
		"minute": time.Minute, "h": time.Hour, "hr": time.Hour, "hour": time.Hour, "d": 24 * time.Hour, "day": 24 * time.Hour}
)

// exampleDuration returns a valid duration to show in advice. def is zero for a key without a default.
func exampleDuration(def, lo, hi time.Duration) time.Duration {
	if def >= lo {
		return def
	}
	return min(max(10*time.Second, lo), hi)
}

// guessDurations returns the durations that the invalid duration s may mean, and the format of the advice that
// proposes them.
func guessDurations(s string) (advice string, readings []string) {
	m := quantityPattern.FindStringSubmatch(strings.ToLower(strings.TrimSpace(s)))
	if m == nil {
		return "", nil
	}
	n := strings.Replace(m[1], ",", ".", 1)
	v, err := strconv.ParseFloat(n, 64)
	if err != nil || v >= 1e6 {
		return "", nil
	}
	if m[2] == "" {
		return "write the unit: %s", []string{n + "s", n + "ms", n + "m"}
	}
	unit, ok := durationUnits[m[2]]
	if !ok {
		unit, ok = durationUnits[strings.TrimSuffix(m[2], "s")]
	}
	if !ok {
		return "", nil
	}
	return "write %s", []string{display.Duration(time.Duration(v * float64(unit)))}
}

// readInt reads a decimal integer between lo and hi inclusive. It returns lo on error.
func (d *document) readInt(f field, subject string, lo, hi int) int {
	s, ok := d.readText(f, subject, strconv.Itoa(lo))
	if !ok {
		return lo
	}
	v, err := strconv.Atoi(s)
	if err != nil || v < lo || v > hi {
		d.fail(f.valueOrKey(), "", "%s must be a whole number from %d to %d, not '%s'", subject, lo, hi, clip(s))
		return lo
	}
	return v
}

// listedName is one name or address from a list, with the syntax node that contains it.
type listedName struct {
	text string
	at   *yaml.Node
}

// readNames reads a list of names or addresses. These contain no spaces or commas, so the forms [a, b], "a, b"
// and a single name are all accepted. each describes one element in messages.
func (d *document) readNames(n *yaml.Node, subject, example, each string) []listedName {
	items := []*yaml.Node{n}
	if _, ok := scalarText(n); !ok || isNull(n) {
		items = d.readList(n, subject, example)
	}
	var out []listedName
	for _, it := range items {
		s, ok := scalarText(it)
		if own := strings.Join(mappingKeys(it), ", "); it == n && own != "" && redactAndClip(own) == own &&
			!slices.ContainsFunc(mappingPairs(it), func(p pair) bool { return !isNull(p.Value) }) {
			d.fail(it, "write ["+own+"] instead", "%s must be a list, not a mapping", subject)
			continue
		}
		if !ok || isNull(it) {
			d.fail(it, "write "+example, "%s: expected %s, not %s", subject, each, describeValue(it))
			continue
		}
		parts := strings.FieldsFunc(s, func(r rune) bool { return r == ',' || r == ' ' })
		if len(parts) == 0 {
			parts = []string{s}
		}
		if len(out)+len(parts) > maxListedNames && !d.wasInUse {
			line, col := positionOf(it)
			d.failOversized(line, col, "remove entries", "%s lists more than %d names", subject, maxListedNames)
			return nil
		}
		for _, p := range parts {
			out = append(out, listedName{p, it})
		}
	}
	return out
}

// checkName reports whether s is a valid name for a node, group or cluster. If it is not, checkName records an
// error that starts with prefix and proposes the name that was probably intended.
func (d *document) checkName(n *yaml.Node, prefix, subject, s string) bool {
	err := ids.CheckName(subject, s)
	if err == nil {
		return true
	}
	if d.omitError() {
		return false
	}
	advice := "write %s"
	if strings.HasPrefix(subject, "node") {
		advice += " if that is the name that picket status shows"
	}
	if intended := closestValidName(subject, s); intended != "" {
		d.fail(n, fmt.Sprintf(advice, intended), "%s%s", prefix, err)
	} else {
		d.fail(n, "", "%s%s", prefix, err)
	}
	return false
}

var invalidNameCharsPattern = lazyregexp.New(`[^a-z0-9]+`)

// closestValidName returns the valid name that is closest to s, or "" if there is none.
func closestValidName(subject, s string) string {
	if strings.HasPrefix(subject, "node") { // A node is named after the first label of its host name.
		s, _, _ = strings.Cut(s, ".")
	}
	s = strings.Trim(invalidNameCharsPattern.ReplaceAllString(strings.ToLower(s), "-"), "-")
	if ids.CheckName(subject, s) != nil {
		return ""
	}
	return s
}

// readInterfaceName reads and validates the name of a network interface.
func (d *document) readInterfaceName(f field) string {
	s, ok := d.readText(f, "interface", "the name of a network interface, such as eth0")
	if !ok {
		return ""
	}
	s = strings.TrimSpace(s)
	if err := CheckInterfaceName(s); err != nil {
		fix := ""
		if nic, _, alias := strings.Cut(s, ":"); alias && CheckInterfaceName(nic) == nil {
			fix = "write " + nic + ": picket does not use interface aliases"
		}
		d.fail(f.val, fix, "%s", err)
	}
	return s
}

// parseRateLimit parses "COUNT in WINDOW".
func parseRateLimit(s string) (count int, window time.Duration, ok bool) {
	w := strings.Fields(s)
	if len(w) != 3 || w[1] != "in" {
		return 0, 0, false
	}
	count, err1 := strconv.Atoi(w[0])
	window, err2 := time.ParseDuration(w[2])
	return count, window, err1 == nil && err2 == nil
}

// readOnlyValue reads a key that has a single valid value, and reports whether it has that value. without says what
// removing the key achieves.
func (d *document) readOnlyValue(f field, subject, value, without string) bool {
	s, ok := d.readText(f, subject, value)
	if ok && s != value {
		d.fail(f.val, "write '"+f.name+": "+value+"', or remove the line"+without, "%s is '%s', but the only valid value is %s", subject, clip(s), value)
	}
	return s == value
}
