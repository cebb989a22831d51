// Package reason is the catalogue of codes that explain why picket did or did not do something. The log, picket
// status, picket why, events, metrics and the golden test files all use these codes, so that every answer has
// an explanation. The package is pure and imports no other picket package.
package reason

import (
	"slices"
	"sort"
	"strconv"
	"strings"
)

// Code identifies a kind of reason, such as "NODE_LOST". Codes are part of the JSON output, so new ones may be
// added but existing ones must never be renamed.
type Code string

// Severity ranks conditions, so that the most severe is shown first.
type Severity int

// The severities, in increasing order.
const (
	Info     Severity = iota // nothing is wrong
	Warning                  // redundancy is reduced, but no service is affected
	Critical                 // a service is held, stopped or at risk
)

// Arg is a named argument of a reason, such as {Key: "node", Value: "node2"}.
type Arg struct {
	Key   string `json:"key"`
	Value string `json:"value"`
}

// Reason is a code with its arguments, in the order they were given.
type Reason struct {
	Code Code  `json:"code"`
	Args []Arg `json:"args,omitempty"`
}

// New returns a reason with code c and the arguments in kv, which alternates keys and values. A trailing key
// without a value is dropped.
func New(c Code, kv ...string) Reason {
	r := Reason{Code: c}
	for i := 0; i+1 < len(kv); i += 2 {
		r.Args = append(r.Args, Arg{kv[i], kv[i+1]})
	}
	return r
}

// IsZero reports whether r has no code, which means that no reason was given.
func (r Reason) IsZero() bool { return r.Code == "" }

// Get returns the value of the first argument with the given key, or "" if there is none.
func (r Reason) Get(key string) string {
	for _, a := range r.Args {
		if a.Key == key {
			return a.Value
		}
	}
	return ""
}

// Text returns the reason as a human-readable sentence. For a code that is not in the catalogue, it returns the
// code itself, so that the message is never empty.
func (r Reason) Text() string { return r.expand(Explain(r.Code).Text) }

// Advice returns the recommended action for an operator, or "" if none is needed. An argument with the key "do"
// overrides the catalogue's action, because the code that created the reason may have more specific advice.
func (r Reason) Advice() string {
	if do := r.Get("do"); do != "" {
		return do
	}
	return r.expand(Explain(r.Code).Action)
}

// Brief returns a short description of why the given node was lost or is being fenced. For other codes, it
// returns Text.
func (r Reason) Brief(node string) string {
	switch r.Code {
	case LostSilent:
		return node + " is unreachable on all links"
	case LostDaemon:
		return "picket is not running on " + node + ", although the machine is up"
	case LostLease:
		return node + " could not renew its lease"
	case StopFailed:
		if g := r.Get("group"); g != "" {
			return "group " + g + " could not be stopped on " + node + ": " + r.Get("why")
		}
	}
	return r.Text()
}

// BriefPast is like Brief but uses the past tense, for a node that may have recovered since.
func (r Reason) BriefPast(node string) string {
	switch r.Code {
	case LostSilent:
		return "the heartbeats of " + node + " stopped"
	case LostDaemon:
		return "the picket daemon on " + node + " stopped"
	}
	return r.Brief(node)
}

// With returns a copy of the reason with one more argument.
func (r Reason) With(key, value string) Reason {
	r.Args = append(slices.Clip(r.Args), Arg{key, value})
	return r
}

// String returns the compact form used in logs and golden files: "CODE key=value ...".
func (r Reason) String() string {
	var b strings.Builder
	b.WriteString(string(r.Code))
	for _, a := range r.Args {
		b.WriteString(" " + a.Key + "=" + a.Value)
	}
	return b.String()
}

// expand replaces each {key} placeholder in template with that argument's value. A missing argument expands to
// "", because an older node may not supply every argument.
func (r Reason) expand(template string) string {
	if !strings.Contains(template, "{") {
		return template
	}
	var b strings.Builder
	size := len(template)
	for _, a := range r.Args {
		size += len(a.Value)
	}
	b.Grow(size)
	for {
		text, rest, _ := strings.Cut(template, "{")
		b.WriteString(text)
		key, after, ok := strings.Cut(rest, "}")
		if !ok {
			return b.String()
		}
		b.WriteString(formatArg(key, r.Get(key)))
		template = after
	}
}

// maxListedGroups is the number of group names after which formatArg abbreviates a list.
const maxListedGroups = 5

// formatArg formats an argument for a message. It abbreviates a long "groups" argument to its first names and a
// count of the rest.
func formatArg(key, value string) string {
	if key != "groups" {
		return value
	}
	if names := strings.Split(value, ","); len(names) > maxListedGroups+1 {
		return strings.Join(names[:maxListedGroups], ",") + " and " + strconv.Itoa(len(names)-maxListedGroups) + " more"
	}
	return value
}

// Entry is the catalogue's description of one code.
type Entry struct {
	Code     Code
	Severity Severity
	// Text is a sentence with {key} placeholders for the reason's arguments.
	Text string
	// Action is the recommended action, or "" if none is needed. It may also contain placeholders.
	Action string
}

// Explain returns the catalogue entry for c. For an unknown code, it returns an Info entry whose text is the
// code.
func Explain(c Code) Entry {
	i := sort.Search(len(catalogue), func(i int) bool { return catalogue[i].Code >= c })
	if i < len(catalogue) && catalogue[i].Code == c {
		return catalogue[i]
	}
	return Entry{Code: c, Severity: Info, Text: string(c)}
}

// All returns a copy of the catalogue, sorted by code.
func All() []Entry { return append([]Entry(nil), catalogue...) }
