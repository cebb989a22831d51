package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/goccy/go-yaml/ast"

	"github.com/picket-ha/picket/fencing/devices"
	"github.com/picket-ha/picket/resources/kinds"
)

// misplacedKeyAdvice maps keys of the cluster configuration to advice on where they belong. It also serves as
// the set of well-known keys.
var misplacedKeyAdvice = func() map[string]string {
	const check = "it belongs under 'monitor:' in a resource, as in 'monitor: {interval: 10s, timeout: 5s}'"
	m := map[string]string{"interval": check, "timeout": check, "depth": check}
	for _, h := range []struct {
		keys []string
		fix  string
	}{
		{[]string{"mail", "webhook", "program", "rcd", "severity"}, "it belongs to an entry of 'alerts:', so indent it like the other keys of that entry"},
		{fenceKeys.known, "it belongs to an entry in the 'fence:' list of a node, so indent it like the other keys of that entry"},
		{resourceKeys.known, "it belongs to an entry of 'resources:', so indent it like the other keys of that entry"},
		{groupKeys.known, "it belongs to a group, so indent it under the group's name"},
		{nodeKeys.known, "it belongs to a node, so indent it under the node's name"},
		{topKeys.known, "it belongs at the top level, so do not indent it"},
	} {
		for _, k := range h.keys {
			m[k] = h.fix
		}
	}
	return m
}()

// adviceForMisplacedKey returns the advice for a key that is valid elsewhere in this file or in the other
// configuration file. It returns "" for any other key.
func (d *document) adviceForMisplacedKey(key string) string {
	switch inNodeFile := slices.Contains(nodeFileKeys.known, key); {
	case d.isNodeFile && inNodeFile:
		return misplacedKeyAdvice["cluster"]
	case d.isNodeFile && slices.Contains(linkKeys.known, key):
		return "it belongs to an entry of 'links:'"
	case d.isNodeFile && misplacedKeyAdvice[key] != "":
		return "remove it; it belongs in the cluster configuration (picket config show)"
	case inNodeFile && misplacedKeyAdvice[key] == "":
		return "remove it; it belongs in " + DefaultConfigPath + " on each node"
	}
	return misplacedKeyAdvice[key]
}

var (
	noSpaceAfterColonPattern = regexp.MustCompile(`^(?:\s*(?:- +)*|.*[{,]\s*)([a-z_]+):([^\s:/].*)$`)
	quotedPairPattern        = regexp.MustCompile(`^\s*(?:- +)*["']([a-z_]+): (.*?)["']$`)
	missingColonPattern      = regexp.MustCompile(`^\s*(?:- +)*([a-z_]+)(?:\s*=\s*|\s+)([^\s:=].*)$`)
	noSpaceAfterDashPattern  = regexp.MustCompile(`^\s*-([a-z_]+:(?:\s.*)?)$`)
	bracketedIPv6Pattern     = regexp.MustCompile(`:\s+\[([0-9A-Fa-f.]*:[0-9A-Fa-f:.]*)\](/[0-9]+)?`)
	keyLinePattern           = regexp.MustCompile(`^(\s*(?:- +)*)(["']?[\w.-]+["']?):(?:\s+(.*))?$`)
	secondKeyPattern         = regexp.MustCompile(`^(.*?)[,;]?\s+([a-z_]+):\s+(\S.*)$`)
	partlyQuotedPattern      = regexp.MustCompile(`^("[^"]*"|'[^']*')(\s*[^\s#].*)$`)
)

// adviceToWrite returns advice to write "key: value". The advice omits the value if it is long or may be a
// secret.
func adviceToWrite(key, value string) string {
	if s := strings.TrimSpace(key + ": " + value); clip(s) == s && redactLine(s, "") == s {
		return "write '" + s + "'"
	}
	if strings.HasPrefix(value, `"`) || strings.HasPrefix(value, "'") {
		return "enclose the whole value in quotes"
	}
	return "write '" + key + ": ' before the value"
}

// quoteYAML returns s as a quoted YAML scalar.
func quoteYAML(s string) string {
	if strings.ContainsAny(s, `"\`) {
		return "'" + strings.ReplaceAll(s, "'", "''") + "'"
	}
	return `"` + s + `"`
}

// syntaxHint describes a common YAML mistake, its position and its fix. An empty problem means that no mistake
// was found.
type syntaxHint struct {
	line, column int
	problem, fix string
}

// failWithHint records h as an error unless it is empty, and reports whether it did so.
func (d *document) failWithHint(h syntaxHint) bool {
	if h.problem != "" {
		d.failAt(h.line, h.column, h.fix, "%s", h.problem)
	}
	return h.problem != ""
}

// diagnoseLine looks for a common mistake on a line that could not be parsed. It returns an empty hint if it
// finds none.
func (d *document) diagnoseLine(number int) syntaxHint {
	if number < 1 || number > len(d.lines) {
		return syntaxHint{}
	}
	l, _ := splitComment(d.lines[number-1])
	l = strings.TrimRight(l, " \t")
	found := func(at int, problem, fix string) syntaxHint {
		return syntaxHint{number, 1 + utf8.RuneCountInString(l[:at]), problem, fix}
	}
	if m := rowKeyPattern.FindStringSubmatch(strings.TrimSpace(l)); m != nil && !strings.Contains(m[2], ":") {
		if s := findForeignSetting(m[1]); s != nil {
			return found(strings.Index(l, m[1]), fmt.Sprintf("'%s' is a setting of %s", m[1], s.product), removeThisLine+": "+s.advice)
		}
	}
	if m := bracketedIPv6Pattern.FindStringSubmatchIndex(l); m != nil {
		address := l[m[2]:m[3]]
		if m[4] >= 0 {
			address += l[m[4]:m[5]]
		}
		return found(m[2]-1, "the IPv6 address is in brackets, which start a list in YAML", `write "`+address+`"`)
	}
	if m := noSpaceAfterDashPattern.FindStringSubmatchIndex(l); m != nil {
		return found(m[2]-1, "a space is missing after the dash", "write '- ' before it")
	}
	for _, x := range []struct {
		form *regexp.Regexp
		what string
		with func(string) string
	}{
		{noSpaceAfterColonPattern, "a space is missing after the colon of '%s'", strings.TrimSpace},
		{missingColonPattern, "a colon is missing after '%s'", strings.TrimSpace},
		{quotedPairPattern, "the quotes enclose the key '%s'", quoteYAML},
	} {
		if m := x.form.FindStringSubmatchIndex(l); m != nil && misplacedKeyAdvice[l[m[2]:m[3]]] != "" {
			key := l[m[2]:m[3]]
			return found(m[2], fmt.Sprintf(x.what, key), adviceToWrite(key, x.with(l[m[4]:m[5]])))
		}
	}
	if at := indexUnmatchedBracket(l); at >= 0 {
		return found(at, "this closing bracket has no opening bracket", "remove it")
	}
	m := keyLinePattern.FindStringSubmatchIndex(l)
	if m == nil || m[6] < 0 || m[6] == m[7] {
		return syntaxHint{}
	}
	problem, fix, at := diagnoseValue(l[m[4]:m[5]], l[m[6]:m[7]])
	return found(m[6]+at, problem, fix)
}

// indexUnmatchedBracket returns the index of the first surplus closing bracket that follows an opening bracket
// in l. It returns -1 if there is none, or if a quote comes first.
func indexUnmatchedBracket(l string) int {
	depth, opened := 0, false
	for i, c := range l {
		switch c {
		case '"', '\'':
			return -1
		case '[', '{':
			depth, opened = depth+1, true
		case ']', '}':
			if depth--; depth < 0 && opened {
				return i
			}
		}
	}
	return -1
}

// diagnoseValue looks for a common mistake in the value of key. at is the offset of the mistake in value, and
// problem is empty if there is none.
func diagnoseValue(key, value string) (problem, fix string, at int) {
	if m := secondKeyPattern.FindStringSubmatchIndex(value); m != nil && misplacedKeyAdvice[key] != "" &&
		misplacedKeyAdvice[value[m[4]:m[5]]] == misplacedKeyAdvice[key] {
		other := value[m[4]:m[5]]
		fix = strings.Replace(adviceToWrite(other, value[m[6]:m[7]]), " before the value", "",
			1) + " on a line of its own, below '" + key + "'"
		return "'" + other + "' is on the same line as '" + key + "'", fix, m[4]
	}
	q := partlyQuotedPattern.FindStringSubmatch(value)
	startsWithIndicator := strings.ContainsAny(value[:1], "@`%&*!|>")
	colon := strings.Contains(value, ": ") && !strings.ContainsAny(value[:1], `"'[{`)
	switch {
	case q != nil:
		return "the quotes enclose only part of the value", adviceToWrite(key, quoteYAML(strings.Trim(q[1], `"'`)+q[2])), 0
	case startsWithIndicator, colon:
		return "the value of '" + key + "' contains characters that have a special meaning in YAML", adviceToWrite(key, quoteYAML(value)), 0
	}
	return "", "", 0
}

// mappingPairs returns the key-value pairs of n, or nil if n is not a mapping.
func mappingPairs(n ast.Node) []*ast.MappingValueNode {
	switch m := n.(type) {
	case *ast.MappingNode:
		return m.Values
	case *ast.MappingValueNode:
		return []*ast.MappingValueNode{m}
	}
	return nil
}

// mappingKeys returns the keys of the mapping n that are plain text.
func mappingKeys(n ast.Node) (out []string) {
	for _, v := range mappingPairs(n) {
		if s, ok := scalarText(v.Key); ok {
			out = append(out, s)
		}
	}
	return out
}

// isTextOrTextList reports whether n is a non-null scalar or a non-empty list that contains only such scalars,
// at any depth.
func isTextOrTextList(n ast.Node) bool {
	if s, ok := n.(*ast.SequenceNode); ok {
		return len(s.Values) > 0 && !slices.ContainsFunc(s.Values, func(v ast.Node) bool { return !isTextOrTextList(v) })
	}
	_, ok := scalarText(n)
	return ok && !isNull(n)
}

// isNotSinglePair reports whether a list entry is anything other than one key-value pair without braces.
func isNotSinglePair(n ast.Node) bool { return isFlowMapping(n) || len(mappingPairs(n)) != 1 }

// isMeantAsList reports whether n is a mapping in braces that was probably meant as a list, because it holds
// only words without values or only several complete entries.
func isMeantAsList(n ast.Node) bool {
	words, heads := 0, 0
	for _, p := range mappingPairs(n) {
		switch key, _ := scalarText(p.Key); {
		case isKindKey(key):
			heads++
		case isNull(p.Value) && misplacedKeyAdvice[key] == "":
			words++
		}
	}
	return isFlowMapping(n) && (words > 0 && words == len(mappingPairs(n)) || heads > 1 && heads == len(mappingPairs(n)))
}

// replaceBracketsEdit returns an edit for failWithEdit that replaces the brackets around a value with pair,
// such as "[]". The edit applies only if the value ends on the same line.
func replaceBracketsEdit(pair string) func(string) string {
	return func(s string) string {
		for i := 1; i < len(s); i++ {
			if strings.ContainsAny(s[i:i+1], "]}") && countOpenBrackets(s[:i+1]) == 0 {
				return pair[:1] + s[1:i] + pair[1:] + s[i+1:]
			}
		}
		return ""
	}
}

// adviceForNamedList returns the advice for a list of named items where a mapping keyed by name is required. It
// returns "" for any other node.
func adviceForNamedList(n ast.Node) string {
	s, ok := n.(*ast.SequenceNode)
	if !ok || len(s.Values) == 0 {
		return ""
	}
	own := mappingPairs(s.Values[0])
	if len(own) == 0 || isFlowMapping(s.Values[0]) {
		return ""
	}
	name, text := scalarText(own[0].Value)
	switch {
	case len(own) == 1 && mappingKeys(own[0].Value) != nil:
		return "replace each dash with a space"
	case text && slices.Equal(mappingKeys(own[0]), []string{"name"}):
		return fmt.Sprintf("write '%s:' instead of '- name: %s', and change the other entries in the same way", clip(name), clip(name))
	}
	return ""
}

// guessKindFromKeys returns "group" or "node" if the keys of the mapping n identify it as one, and ""
// otherwise.
func guessKindFromKeys(n ast.Node) string {
	own := mappingKeys(n)
	switch {
	case slices.Contains(own, "resources"):
		return "group"
	case slices.Contains(own, "fence"):
		return "node"
	}
	return ""
}

// isKindKey reports whether key selects the kind of an entry in a "resources" or "fence" list.
func isKindKey(key string) bool {
	return key == "watchdog" || slices.Contains(resourceKindNames, key) || slices.Contains(deviceKindNames, key)
}

// rejectNamedEntry records an error if a list entry is nested under a name, as resources are in other programs,
// and reports whether it did so.
func (d *document) rejectNamedEntry(entry ast.Node) (rejected bool) {
	if slices.ContainsFunc(mappingKeys(entry), isKindKey) {
		return false
	}
	for _, p := range mappingPairs(entry) {
		name, _ := scalarText(p.Key)
		if misplacedKeyAdvice[name] != "" || isFlowMapping(entry) || !slices.ContainsFunc(mappingKeys(p.Value), isKindKey) {
			continue
		}
		fix, right := "replace the name and its colon with '-'", "-"
		if line, _ := positionOf(p.Key); strings.HasPrefix(strings.TrimSpace(d.line(line)), "-") {
			fix, right = "delete the name and its colon", " "
		}
		d.failWithEdit(p.Key, replacePrefixEdit(name+":", right), fix, "'%s' looks like a name, but the entries of this list have no names", redactAndClip(name))
		rejected = true
	}
	return rejected
}

// rejectStrayEntries records an error for each list entry that has a name, or that continues the previous entry
// and should have no dash. It returns the remaining entries.
func (d *document) rejectStrayEntries(items []ast.Node) []ast.Node {
	var out []ast.Node
	for _, it := range items {
		if d.rejectNamedEntry(it) {
			continue
		}
		above := len(out) - 1
		if own := mappingKeys(it); above >= 0 && !isFlowMapping(it) && !isFlowMapping(out[above]) && canContinueEntry(own, mappingKeys(out[above])) {
			fix := "replace its dash with a space"
			if line, _ := positionOf(it); !strings.HasPrefix(strings.TrimSpace(d.line(line)), "-") {
				fix = "enclose both in one pair of braces"
			}
			d.fail(it, fix, "'%s' starts a new entry, but belongs to the previous one", own[0])
			out = out[:above] // Drop the previous entry too, so that the keys split from it are not reported as missing.
			continue
		}
		out = append(out, it)
	}
	return out
}

// isFlowMapping reports whether n is a mapping written in braces.
func isFlowMapping(n ast.Node) bool {
	m, ok := n.(*ast.MappingNode)
	return ok && m.IsFlowStyle
}

// canContinueEntry reports whether all keys in own could be added to the previous entry, whose keys are in
// above.
func canContinueEntry(own, above []string) bool {
	for _, k := range above {
		var allowed []string
		if r, is := kinds.Lookup(k); is {
			allowed = slices.Concat(r.Keys, commonResourceKeys)
		} else if i := slices.Index(deviceKindNames, k); i >= 0 {
			allowed = append(slices.Clone(devices.All[i].Keys), "level")
		} else {
			continue
		}
		return len(own) > 0 && !slices.ContainsFunc(own, func(s string) bool {
			return slices.Contains(above, s) || !slices.Contains(allowed, s)
		})
	}
	return false
}

// closestWord returns the word in known that is most similar to got, or "" if none is close enough to suggest.
func closestWord(got string, known []string) string {
	best, score := "", 3
	if len(got) <= 4 {
		score = 2
	}
	for _, k := range known {
		if d := editDistance(strings.ToLower(got), k, score); d < score {
			best, score = k, d
		}
	}
	return best
}

// editDistance returns the optimal string alignment distance between a and b: the Levenshtein distance in which
// swapping two adjacent bytes counts as one edit. It returns limit immediately if the lengths differ by at
// least limit.
func editDistance(a, b string, limit int) int {
	if len(a)-len(b) >= limit || len(b)-len(a) >= limit {
		return limit
	}
	rows := [3][]int{make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)}
	for j := range rows[1] {
		rows[1][j] = j
	}
	for i := 1; i <= len(a); i++ {
		prev2, prev, cur := rows[(i-1)%3], rows[i%3], rows[(i+1)%3]
		cur[0] = i
		for j := 1; j <= len(b); j++ {
			cost := 1
			if a[i-1] == b[j-1] {
				cost = 0
			}
			cur[j] = min(prev[j]+1, cur[j-1]+1, prev[j-1]+cost)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				cur[j] = min(cur[j], prev2[j-2]+1)
			}
		}
	}
	return rows[(len(a)+1)%3][len(b)]
}
