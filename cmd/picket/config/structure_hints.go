package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"github.com/picket-ha/picket/fencing/devices"
	"github.com/picket-ha/picket/resources/kinds"
)

// isNotSinglePair reports whether a list entry is anything other than one key-value pair without braces.
func isNotSinglePair(n ast.Node) bool { return isFlowMapping(n) || len(mappingPairs(n)) != 1 }

// isMeantAsMapping reports whether n is a list in brackets that holds only keys with their values.
func isMeantAsMapping(n ast.Node) bool {
	s, ok := n.(*ast.SequenceNode)
	return ok && s.IsFlowStyle && len(s.Values) > 0 && !slices.ContainsFunc(s.Values, isNotSinglePair)
}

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
	if slices.ContainsFunc(mappingKeys(entry), func(key string) bool { return isKindKey(key) || isCheckKind(key) }) {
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

// canContinueEntry reports whether all keys in own could be added to the previous entry, whose keys are in
// above.
func canContinueEntry(own, above []string) bool {
	for _, k := range above {
		var allowed []string
		if r, is := kinds.Lookup(k); is && isCheckKind(k) {
			allowed = slices.Concat(r.Keys, commonCheckKeys)
		} else if is {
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
