package config

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/picket-ha/picket/consensus/lazyregexp"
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
	case d.isBootstrapFile:
		return adviceForMisplacedBootstrapKey(key)
	case d.isNodeFile && inNodeFile:
		return misplacedKeyAdvice["cluster"]
	case d.isNodeFile && slices.Contains(linkKeys.known, key):
		return "it belongs to an entry of 'links:'"
	case d.isNodeFile && misplacedKeyAdvice[key] != "":
		return "move it to the cluster configuration (picket config show)"
	case inNodeFile && misplacedKeyAdvice[key] == "":
		return "move it to " + DefaultConfigPath + " on each node"
	}
	return misplacedKeyAdvice[key]
}

var (
	noSpaceAfterColonPattern = lazyregexp.New(`^(?:\s*(?:- +)*|.*[{,]\s*)([a-z_]+):([^\s:/].*)$`)
	quotedPairPattern        = lazyregexp.New(`^\s*(?:- +)*["']([a-z_]+): (.*?)["']$`)
	missingColonPattern      = lazyregexp.New(`^\s*(?:- +)*([a-z_]+)(?:\s*=\s*|\s+)([^\s:=].*)$`)
	noSpaceAfterDashPattern  = lazyregexp.New(`^\s*-([a-z_]+:(?:\s.*)?)$`)
	bracketedIPv6Pattern     = lazyregexp.New(`:\s+\[([0-9A-Fa-f.]*:[0-9A-Fa-f:.]*)\](/[0-9]+)?`)
	leadingPortPattern       = lazyregexp.New(`^:[0-9]+`)
	keyLinePattern           = lazyregexp.New(`^(\s*(?:- +)*)(["']?[\w.-]+["']?):(?:\s+(.*))?$`)
	secondKeyPattern         = lazyregexp.New(`^(.*?)[,;]?\s+([a-z_]+):\s+(\S.*)$`)
	partlyQuotedPattern      = lazyregexp.New(`^("[^"]*"|'[^']*')(\s*[^\s#].*)$`)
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
		if s := findOtherManagerSetting(m[1]); s != nil {
			return found(strings.Index(l, m[1]), fmt.Sprintf("'%s' is a setting of %s", m[1], s.product), removeThisLine+": "+s.advice)
		}
	}
	if m := bracketedIPv6Pattern.FindStringSubmatchIndex(l); m != nil {
		address := l[m[2]:m[3]]
		if m[4] >= 0 {
			address += l[m[4]:m[5]]
		}
		if port := leadingPortPattern.FindString(l[m[3]+1:]); port != "" && strings.Contains(l[:m[2]], "tcp:") {
			address = "[" + address + "]" + port
		}
		return found(m[2]-1, "the IPv6 address is in brackets, which start a list in YAML", `write "`+address+`"`)
	}
	if m := noSpaceAfterDashPattern.FindStringSubmatchIndex(l); m != nil {
		return found(m[2]-1, "a space is missing after the dash", "write '- ' before it")
	}
	for _, x := range []struct {
		form *lazyregexp.Regexp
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
