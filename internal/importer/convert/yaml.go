package convert

import (
	"fmt"
	"strings"
)

// Pair is a YAML key of the cluster configuration with its value.
type Pair struct {
	Key, Value string
	YAML       bool   // Value is already YAML and must not be quoted
	Below      []Pair // nested keys, used instead of Value
	Note       string // trailing comment; if Key is "", a comment on its own line
}

func (p Pair) inline() string {
	if p.YAML {
		return p.Key + ": " + p.Value
	}
	return p.Key + ": " + YAMLScalar(p.Value)
}

// YAMLFlowMap formats pairs as a YAML mapping on one line.
func YAMLFlowMap(pairs ...Pair) string {
	var all []string
	for _, p := range pairs {
		all = append(all, p.inline())
	}
	return "{" + strings.Join(all, ", ") + "}"
}

// ListPair returns a Pair whose value is a one-line YAML list of strings.
func ListPair(key string, words []string) Pair {
	var quoted []string
	for _, w := range words {
		quoted = append(quoted, YAMLScalar(w))
	}
	return Pair{Key: key, Value: "[" + strings.Join(quoted, ", ") + "]", YAML: true}
}

// YAMLScalar formats s as a YAML scalar on one line of ASCII. It adds double quotes unless s consists only of
// characters that have no special meaning in YAML.
func YAMLScalar(s string) string {
	plain := s != "" && strings.IndexFunc(s, func(r rune) bool {
		return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("/._-=+", r))
	}) < 0 && !strings.ContainsRune("-=+.", rune(s[0]))
	if plain && !strings.EqualFold(s, "null") {
		return s
	}
	var b strings.Builder
	b.WriteByte('"')
	for _, r := range s {
		switch {
		case r == '"' || r == '\\':
			b.WriteString(`\` + string(r))
		case r >= ' ' && r <= '~':
			b.WriteRune(r)
		case r > 0xffff:
			fmt.Fprintf(&b, `\U%08x`, r)
		default:
			fmt.Fprintf(&b, `\u%04x`, r)
		}
	}
	return b.String() + `"`
}

// Printable prepares a value from the input for use in a message. It is [PrintableN] with a limit of 80 bytes.
func Printable(s string) string { return PrintableN(s, 80) }

// PrintableN replaces every character of s that is not printable ASCII with '?', and truncates the result to at
// most n bytes.
func PrintableN(s string, n int) string {
	s = strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return '?'
		}
		return r
	}, s)
	if len(s) > n {
		s = s[:n-3] + "..."
	}
	return s
}

// IsPlainWord reports whether s can appear unquoted in an option string or a command line.
func IsPlainWord(s string) bool {
	return s != "" && len(s) <= 253 && s[0] != '-' && strings.IndexFunc(s, func(r rune) bool {
		return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("._-:@", r))
	}) < 0
}
