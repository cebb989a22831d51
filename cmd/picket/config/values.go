package config

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/goccy/go-yaml/ast"

	"github.com/picket-ha/picket/consensus/ids"
)

// field is one key of a mapping.
type field struct {
	name string
	key  ast.Node
	val  ast.Node
	// siblingLines are all keys of its mapping, with their lines.
	siblingLines map[string]int
}

// valueOrKey is the place for a message about a field's value: the key where there is no value.
func (f field) valueOrKey() ast.Node {
	if isNull(f.val) {
		return f.key
	}
	return f.val
}

func isNull(n ast.Node) bool {
	if n == nil {
		return true
	}
	_, ok := n.(*ast.NullNode)
	return ok
}

// keySet are the keys that a mapping may have.
type keySet struct {
	known   []string
	planned []string // planned, and refused with a message that says so
	// suggestable are the known keys that may be suggested, such as those of an entry's kind. If it is nil, all may be.
	suggestable []string
	// hints are what to write for keys that belong elsewhere.
	hints map[string]string
	// fallbackAdvice is the advice for a key that resembles none of them.
	fallbackAdvice string
}

// readMapping returns a mapping's keys in file order; an empty value gives none. Anything else than a
// mapping, and a key given twice, is an error.
func (d *document) readMapping(n ast.Node, subject, example string) []field {
	if isNull(n) {
		return nil
	}
	var values []*ast.MappingValueNode
	switch m := n.(type) {
	case *ast.MappingNode:
		values = m.Values
	case *ast.MappingValueNode:
		values = []*ast.MappingValueNode{m}
	default:
		if s, ok := n.(*ast.SequenceNode); ok && len(s.Values) == 0 {
			d.failWithCorrection(n, correction{"value", "[]", []string{"{}"}, "write %s"}, "%s must be a mapping of keys to values, not a list", subject)
			return nil
		} else if ok && s.IsFlowStyle && !slices.ContainsFunc(s.Values, isNotSinglePair) {
			d.failWithEdit(n, replaceBracketsEdit("{}"), "replace [ and ] with { and }", "%s must be a mapping of keys to values, not a list", subject)
			return nil
		}
		if line, _ := positionOf(n); d.failWithHint(d.diagnoseLine(line)) {
			return nil
		}
		d.fail(n, cmp.Or(adviceForNamedList(n), "write "+example), "%s must be a mapping of keys to values, not %s", subject, describeValue(n))
		return nil
	}
	var out []field
	seen := map[string]int{}
	for _, v := range values {
		name, ok := scalarText(v.Key)
		if !ok {
			d.fail(v.Key, "", "a key of %s must be plain text", subject)
			continue
		}
		line, _ := positionOf(v.Key)
		if first, dup := seen[name]; dup {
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

// checkKey reports whether the field's key is one of k.known, and records an error when it is not.
func (d *document) checkKey(f field, subject string, k keySet) bool {
	for _, n := range k.known {
		if f.name == n {
			return true
		}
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
	setting, kind, intended := findForeignSetting(f.name), guessKindFromKeys(f.val), resolveSynonym(f.name, suggestable)
	switch {
	case !d.isNodeFile && isCustomCheck(f):
		d.fail(f.key, d.adviceToRemove(f)+": "+noCustomChecksAdvice, "%s", unknown)
	case intended != "":
		d.failMisnamedKey(f, intended, "write '%s' instead", unknown)
	case setting != nil && d.isNodeFile:
		d.fail(f.key, d.adviceToRemove(f), "'%s' is a setting of %s, not a key of %s", f.name, setting.product, subject)
	case setting != nil:
		d.fail(f.key, d.adviceToRemove(f)+": "+setting.advice, "'%s' is a setting of %s, not a key of %s", f.name, setting.product, subject)
	case kind != "" && !d.isNodeFile:
		d.fail(f.key, "if it is a "+kind+", indent it and its contents so that it is under '"+kind+"s:'", "%s", unknown)
	case d.adviceForMisplacedKey(f.name) != "":
		d.fail(f.key, d.adviceForMisplacedKey(f.name), "'%s' is not allowed in %s", f.name, subject)
	case closestWord(f.name, suggestable) != "":
		d.failMisnamedKey(f, closestWord(f.name, suggestable), didYouMean, unknown)
	default:
		d.fail(f.key, cmp.Or(k.fallbackAdvice, "the valid keys are "+strings.Join(suggestable, ", ")), "%s", unknown)
	}
	return false
}

// failMisnamedKey records an error at a key that is probably meant to be another one.
func (d *document) failMisnamedKey(f field, key, advice, text string) {
	if line, has := f.siblingLines[key]; has {
		d.fail(f.key, fmt.Sprintf("if it means '%s', keep only one of the two; the other is on line %d", key, line), "%s", text)
		return
	}
	d.failWithCorrection(f.key, correction{"key", f.name, []string{key}, advice}, "%s", text)
}

const removeThisLine = "remove this line"

// adviceToRemove is the advice to take a key out with its value.
func (d *document) adviceToRemove(f field) string {
	line, col := positionOf(f.key)
	code, _ := splitComment(d.line(line))
	if at, _ := positionOf(f.val); isNull(f.val) || at == line {
		if len(code)-len(strings.TrimLeft(code, " ")) == col-1 && countOpenBrackets(code) == 0 && !d.continuesOnNextLine(line) {
			return removeThisLine
		}
	}
	return "remove the key and its value"
}

// readList returns a sequence's entries; an empty value gives none, and a mapping is one entry.
func (d *document) readList(n ast.Node, subject, example string) []ast.Node {
	if isNull(n) {
		return nil
	}
	switch s := n.(type) {
	case *ast.SequenceNode:
		return s.Values
	case *ast.MappingNode, *ast.MappingValueNode: // one entry without its dash
		if isMeantAsList(n) {
			d.failWithEdit(n, replaceBracketsEdit("[]"), "replace { and } with [ and ]", "%s must be a list, not a mapping", subject)
			return nil
		}
		return []ast.Node{n}
	}
	d.fail(n, "write "+example, "%s must be a list, not %s", subject, describeValue(n))
	return nil
}

// readText returns a scalar on one line as it is written.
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

// readBool accepts true and false alone: words such as on and yes are text in YAML 1.2.
func (d *document) readBool(f field, subject string) bool {
	if b, ok := f.val.(*ast.BoolNode); ok {
		return b.Value
	}
	s, _ := scalarText(f.val)
	switch word := strings.ToLower(s); {
	case word == "true" || word == "false": // in quotes, or in capitals
		return word == "true"
	case slices.Contains(wordsForOn, word), slices.Contains(wordsForOff, word):
		intended := strconv.FormatBool(slices.Contains(wordsForOn, word))
		d.failWithCorrection(f.val, correction{"value", s, []string{intended}, "write %s"}, "%s must be true or false", subject)
	default:
		d.fail(f.valueOrKey(), "write true or false", "%s must be true or false", subject)
	}
	return false
}

// Words that people use to switch something on or off.
var (
	wordsForOn  = []string{"on", "yes", "y", "true", "enabled", "enable"}
	wordsForOff = []string{"off", "no", "n", "false", "disabled", "disable", "none", "never"}
)

// readDuration accepts a Go duration ("200ms", "1m30s") from lo to hi; on error it returns def.
func (d *document) readDuration(f field, subject string, def, lo, hi time.Duration) time.Duration {
	example := "a duration with its unit, such as " + formatDuration(exampleDuration(def, lo, hi))
	s, ok := d.readText(f, subject, example)
	if !ok {
		return def
	}
	v, err := time.ParseDuration(s)
	if err != nil {
		advice, readings := guessDurations(s)
		c := correction{wordKind: "value", word: s, adviceFormat: advice}
		for _, r := range readings {
			if v, _ = time.ParseDuration(r); v >= lo && v <= hi {
				c.candidates = append(c.candidates, r)
			}
		}
		if len(c.candidates) > 0 {
			d.failWithCorrection(f.val, c, "%s: '%s' is not a duration", subject, clip(s))
			return def
		}
		if len(readings) != 1 {
			d.fail(f.val, "write "+example, "%s: '%s' is not a duration from %s to %s", subject, clip(s), formatDuration(lo), formatDuration(hi))
			return def
		}
	}
	if v < lo || v > hi {
		d.fail(f.valueOrKey(), "", "%s is %s, but must be between %s and %s", subject, formatDuration(v), formatDuration(lo), formatDuration(hi))
		return def
	}
	return v
}

var (
	quantityPattern = regexp.MustCompile(`^([0-9]+(?:[.,][0-9]+)?)\s*([a-z]*)$`)
	durationUnits   = map[string]time.Duration{"ms": time.Millisecond, "msec": time.Millisecond, "millisecond": time.Millisecond,
		"s": time.Second, "sec": time.Second, "second": time.Second, "m": time.Minute, "min": time.Minute,
		"minute": time.Minute, "h": time.Hour, "hr": time.Hour, "hour": time.Hour, "d": 24 * time.Hour, "day": 24 * time.Hour}
)

// exampleDuration returns a valid duration to show in advice. A key without a default has a def of zero.
func exampleDuration(def, lo, hi time.Duration) time.Duration {
	if def >= lo {
		return def
	}
	return min(max(10*time.Second, lo), hi)
}

// guessDurations returns the durations that an invalid one may mean, and the advice with which to propose them.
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
	return "write %s", []string{formatDuration(time.Duration(v * float64(unit)))}
}

// formatDuration renders a duration without trailing zero units: 30s, not 30.000s or 0h0m30s.
func formatDuration(d time.Duration) string {
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = s[:len(s)-2]
	}
	if strings.HasSuffix(s, "h0m") {
		s = s[:len(s)-2]
	}
	return s
}

// readInt accepts a decimal whole number from lo to hi; on error it returns lo.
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

// scalarText gives the text of a one-line scalar exactly as written, whatever YAML type it would have.
func scalarText(n ast.Node) (string, bool) {
	switch v := n.(type) {
	case *ast.StringNode:
		return v.Value, !strings.ContainsAny(v.Value, "\n\r\x00")
	case *ast.IntegerNode, *ast.FloatNode, *ast.BoolNode, *ast.InfinityNode, *ast.NanNode, *ast.NullNode:
		return v.GetToken().Value, true
	case *ast.MappingKeyNode:
		return scalarText(v.Value)
	}
	return "", false
}

func describeValue(n ast.Node) string {
	switch n.(type) {
	case *ast.MappingNode, *ast.MappingValueNode:
		return "a mapping"
	case *ast.SequenceNode:
		return "a list"
	case *ast.LiteralNode:
		return "a text block"
	case *ast.NullNode:
		return "nothing"
	}
	if s, ok := scalarText(n); ok {
		return "'" + clip(redactLine(s, "")) + "'"
	}
	return "this value"
}

// listedName is one of several names or addresses, with its place.
type listedName struct {
	text string
	at   ast.Node
}

// readNames reads a list of names or addresses, which hold neither blanks nor commas: [a, b], "a, b", or a alone.
func (d *document) readNames(n ast.Node, subject, example, each string) []listedName {
	items := []ast.Node{n}
	if _, ok := scalarText(n); !ok || isNull(n) {
		items = d.readList(n, subject, example)
	}
	var out []listedName
	for _, it := range items {
		s, ok := scalarText(it)
		if own := strings.Join(mappingKeys(it), ", "); it == n && own != "" && redactAndClip(own) == own &&
			!slices.ContainsFunc(mappingPairs(it), func(p *ast.MappingValueNode) bool { return !isNull(p.Value) }) {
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
		for _, p := range parts {
			out = append(out, listedName{p, it})
		}
	}
	return out
}

// checkName refuses what is no name of a node, group or cluster, with the name that was probably meant.
func (d *document) checkName(n ast.Node, prefix, subject, s string) bool {
	err := ids.CheckName(subject, s)
	if err == nil {
		return true
	}
	advice := "write %s"
	if strings.HasPrefix(subject, "node") {
		advice += " if that is the name that picket status shows"
	}
	if intended := closestValidName(subject, s); intended != "" {
		d.failWithCorrection(n, correction{"name", s, []string{intended}, advice}, "%s%s", prefix, err)
	} else {
		d.fail(n, "", "%s%s", prefix, err)
	}
	return false
}

var invalidNameCharsPattern = regexp.MustCompile(`[^a-z0-9]+`)

// closestValidName returns the valid name that is closest to s, or "".
func closestValidName(subject, s string) string {
	if strings.HasPrefix(subject, "node") { // nodes have the first part of their machine's name
		s, _, _ = strings.Cut(s, ".")
	}
	s = strings.Trim(invalidNameCharsPattern.ReplaceAllString(strings.ToLower(s), "-"), "-")
	if ids.CheckName(subject, s) != nil {
		return ""
	}
	return s
}

// readInterfaceName reads the name of a NIC.
func (d *document) readInterfaceName(f field) string {
	s, ok := d.readText(f, "interface", "the name of a network interface, such as eth0")
	if !ok {
		return ""
	}
	s = strings.TrimSpace(s)
	if err := CheckInterface(s); err != nil {
		fix := ""
		if nic, _, alias := strings.Cut(s, ":"); alias && CheckInterface(nic) == nil {
			fix = "write " + nic + ": picket does not use interface aliases"
		}
		d.fail(f.val, fix, "%s", err)
	}
	return s
}

// parseRateLimit reads "COUNT in WINDOW".
func parseRateLimit(s string) (count int, window time.Duration, ok bool) {
	w := strings.Fields(s)
	if len(w) != 3 || w[1] != "in" {
		return 0, 0, false
	}
	count, err1 := strconv.Atoi(w[0])
	window, err2 := time.ParseDuration(w[2])
	return count, window, err1 == nil && err2 == nil
}
