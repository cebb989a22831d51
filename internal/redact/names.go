package redact

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

// Names maps the IDs that contain a program's arguments to the names that picket displays instead.
//
// The ID of a script is KIND:PATH::ARGUMENT::ARGUMENT. It cannot change, because the Raft log and the supervisor of a running
// service identify the resource by it, and because the state machine puts it into sentences that all versions must agree on.
// The arguments are therefore removed from every text as it leaves the daemon.
type Names map[string]string

var (
	// idStartPattern matches an ID with arguments up to its first separator, or the beginning of a description.
	idStartPattern = lazyregexp.New(`(?:script|follow):/[^\s:]+::|(?:script|leader check) /[^\s:]+ `)
	// describeOld turns an ID into the description that version 0.4 gave the resource, which stored events still contain.
	describeOld = strings.NewReplacer("script:/", "script /", "follow:/", "leader check /", "::", " ").Replace
	// recipientPattern matches the ID of an alert program with a recipient, and the rest of the line.
	recipientPattern  = lazyregexp.New(`(?:program|alert):/\S+ .*`)
	jsonStringPattern = lazyregexp.New(`"(?:[^"\\]|\\.)*"`)
	// idPrefixes lists the beginnings of what those patterns match. Searching for them is much faster.
	idPrefixes = []string{"script:/", "follow:/", "program:/", "alert:/", "script /", "leader check /"}
)

// WithoutArguments returns id without the arguments of its program, and reports whether it had any.
func WithoutArguments(id ids.Resource) (string, bool) {
	if !strings.HasPrefix(string(id), "script:") && !strings.HasPrefix(string(id), "follow:/") {
		return string(id), false
	}
	name, _, found := strings.Cut(string(id), "::")
	return name, found
}

// NamesIn returns the names of the resources in s, including those that still run after their removal.
func NamesIn(s *state.State) Names {
	var held []state.GroupConfig
	for i := range s.Groups {
		held = append(held, state.GroupConfig{Name: s.Groups[i].Name, Resources: s.Groups[i].Held})
	}
	return Names{}.Add(held).Add(s.Config.Groups)
}

// Add names the resources of the given groups, and returns n. A name is KIND:PATH. If several resources run the same
// program, @GROUP follows, and if one group has several of them, #1, #2 and so on.
func (n Names) Add(groups []state.GroupConfig) Names {
	uses := map[string]int{}
	for i := range groups {
		for j := range groups[i].Resources {
			name, _ := WithoutArguments(groups[i].Resources[j].ID)
			uses[name]++
			uses[name+"@"+string(groups[i].Name)]++
		}
	}
	numbers := map[string]int{}
	for i := range groups {
		for j := range groups[i].Resources {
			id := groups[i].Resources[j].ID
			name, hasArguments := WithoutArguments(id)
			if !hasArguments {
				continue
			}
			n[describeOld(string(id))] = describeOld(name)
			if uses[name] > 1 {
				name += "@" + string(groups[i].Name)
			}
			if uses[name] > 1 {
				numbers[name]++
				name = fmt.Sprintf("%s#%d", name, numbers[name])
			}
			n[string(id)] = name
		}
	}
	return n
}

// MayContainID reports whether [Names.Hide] might change text.
func MayContainID(text string) bool {
	for _, prefix := range idPrefixes {
		if strings.Contains(text, prefix) {
			return true
		}
	}
	return false
}

// Hide replaces the IDs in text with their names, and masks the secrets in the recipient of an alert program. Arguments may
// contain spaces, so an ID that is unknown or truncated takes the rest of its line with it.
func (n Names) Hide(text string) string {
	if !MayContainID(text) {
		return text
	}
	var b strings.Builder
	for at := idStartPattern.FindStringIndex(text); at != nil; at = idStartPattern.FindStringIndex(text) {
		b.WriteString(text[:at[0]])
		id := n.longestIDAtStart(text[at[0]:])
		if id != "" {
			b.WriteString(n[id])
			text = text[at[0]+len(id):]
			continue
		}
		if text[at[1]-1] == ' ' { // A description need not have arguments.
			b.WriteString(text[at[0]:at[1]])
			text = text[at[1]:]
			continue
		}
		b.WriteString(text[at[0] : at[1]-len("::")])
		text = text[at[1]+strings.IndexByte(text[at[1]:]+"\n", '\n'):]
	}
	return recipientPattern.ReplaceAllStringFunc(b.String()+text, func(rest string) string {
		found, _ := FindByPattern(rest)
		return Replace(rest, found, "***")
	})
}

// afterIDPattern matches what may follow a complete ID in a sentence.
var afterIDPattern = lazyregexp.New(`^[:,;.)\]'"]{0,2}(\s|$)`)

func (n Names) longestIDAtStart(text string) (longest string) {
	if n[text] != "" {
		return text
	}
	for id := range n {
		if rest, ok := strings.CutPrefix(text, id); ok && len(id) > len(longest) && afterIDPattern.MatchString(rest) {
			longest = id
		}
	}
	return longest
}

// HideInJSON applies hide, which is a [Names.Hide], to the strings in an encoded JSON value.
func HideInJSON(data []byte, hide func(string) string) []byte {
	if !MayContainID(string(data)) {
		return data
	}
	return jsonStringPattern.ReplaceAllFunc(data, func(quoted []byte) []byte {
		var text string
		if !MayContainID(string(quoted)) || json.Unmarshal(quoted, &text) != nil {
			return quoted
		}
		hidden, _ := json.Marshal(hide(text)) // never fails for a string
		return hidden
	})
}
