package config

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// isMeantAsList reports whether n is a mapping in braces that was probably meant as a list, because it holds
// only words without values or only several complete entries.
func (d *document) isMeantAsList(n *yaml.Node) bool {
	words, heads := 0, 0
	for _, p := range mappingPairs(n) {
		switch key, _ := scalarText(p.Key); {
		case isKindKey(key):
			heads++
		case isNull(p.Value) && d.vocabulary.places[key] == "":
			words++
		}
	}
	return isFlowMapping(n) && (words > 0 && words == len(mappingPairs(n)) || heads > 1 && heads == len(mappingPairs(n)))
}

// adviceForList returns the advice for a list where a mapping is required, or "" if it has none or n is no list.
func adviceForList(n *yaml.Node) string {
	if !isList(n) {
		return ""
	}
	if len(n.Content) == 0 {
		return "write {}"
	}
	own := mappingPairs(n.Content[0])
	if len(own) == 0 || isFlowMapping(n.Content[0]) {
		return ""
	}
	key, _ := scalarText(own[0].Key)
	name, isText := scalarText(own[0].Value)
	switch {
	case len(own) == 1 && isMapping(own[0].Value):
		return "replace each dash with a space"
	case isText && key == "name":
		return fmt.Sprintf("write '%s:' instead of '- name: %s', and change the other entries in the same way", clip(name), clip(name))
	}
	return ""
}

// guessKindFromKeys returns "group" or "node" if the keys of the mapping n identify it as one, and ""
// otherwise.
func guessKindFromKeys(n *yaml.Node) string {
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
func (d *document) rejectNamedEntry(entry *yaml.Node) (rejected bool) {
	if slices.ContainsFunc(mappingKeys(entry), func(key string) bool { return isKindKey(key) || isCheckKind(key) }) {
		return false
	}
	for _, p := range mappingPairs(entry) {
		name, _ := scalarText(p.Key)
		if d.vocabulary.places[name] != "" || isFlowMapping(entry) || !slices.ContainsFunc(mappingKeys(p.Value), isKindKey) {
			continue
		}
		fix := "replace the name and its colon with '-'"
		if line, _ := positionOf(p.Key); strings.HasPrefix(strings.TrimSpace(d.line(line)), "-") {
			fix = "delete the name and its colon"
		}
		d.fail(p.Key, fix, "'%s' looks like a name, but the entries of this list have no names", redactAndClip(name))
		rejected = true
	}
	return rejected
}

// rejectStrayEntries records an error for each list entry that has a name, or that continues the previous entry
// and should have no dash. It returns the remaining entries.
func (d *document) rejectStrayEntries(items []*yaml.Node) []*yaml.Node {
	var out []*yaml.Node
	for _, it := range items {
		if d.rejectNamedEntry(it) {
			continue
		}
		above := len(out) - 1
		if own := mappingKeys(it); above >= 0 && !isFlowMapping(it) && !isFlowMapping(out[above]) && d.canContinueEntry(own, mappingKeys(out[above])) {
			d.fail(it, "replace its dash with a space", "'%s' starts a new entry, but belongs to the previous one", own[0])
			out = out[:above] // Drop the previous entry too, so that the keys split from it are not reported as missing.
			continue
		}
		out = append(out, it)
	}
	return out
}

// canContinueEntry reports whether all keys in own could be added to the previous entry, whose keys are in
// above.
func (d *document) canContinueEntry(own, above []string) bool {
	for _, k := range above {
		if allowed, isKind := d.vocabulary.byKind[k]; isKind {
			return len(own) > 0 && !slices.ContainsFunc(own, func(s string) bool { return slices.Contains(above, s) || !slices.Contains(allowed, s) })
		}
	}
	return false
}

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
