package convert

import (
	"fmt"
	"strings"
	"time"
)

// Pair is a key of the cluster file with its value.
type Pair struct {
	Key, Value string
	YAML       bool   // the value is written as YAML already
	Below      []Pair // the keys of a mapping, in the place of a value
	Note       string // a comment behind it; without a key the comment stands alone
}

func (p Pair) inline() string {
	if p.YAML {
		return p.Key + ": " + p.Value
	}
	return p.Key + ": " + Scalar(p.Value)
}

// FlowMap writes a mapping in one line.
func FlowMap(pairs ...Pair) string {
	var all []string
	for _, p := range pairs {
		all = append(all, p.inline())
	}
	return "{" + strings.Join(all, ", ") + "}"
}

// ListPair is a key with a list of texts, in one line.
func ListPair(key string, words []string) Pair {
	var quoted []string
	for _, w := range words {
		quoted = append(quoted, Scalar(w))
	}
	return Pair{Key: key, Value: "[" + strings.Join(quoted, ", ") + "]", YAML: true}
}

// Scalar writes a text as YAML, in one line of ASCII: as it is where nothing in it means anything to YAML, else between
// double quotes.
func Scalar(s string) string {
	plain := s != "" && strings.IndexFunc(s, func(r rune) bool {
		return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("/._-=+", r))
	}) < 0 && !strings.ContainsRune("-=+.", rune(s[0]))
	if plain {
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

// FormatDuration writes a duration as a cluster file has it.
func FormatDuration(d time.Duration) string {
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}
