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
func (r Reason) Text() string { return r.expand(define(r.Code).text) }

// BriefCause returns a short description of why the given node was lost or is being fenced. For other codes, it
// returns Cause.
func (r Reason) BriefCause(node string) Cause {
	switch {
	case r.Code == LostSilent:
		return New(r.Code, "node", node).CauseAs("no heartbeats arrive from {node}")
	case r.Code == LostDaemon:
		return New(r.Code, "node", node).CauseAs("picket is not running on {node}, although the machine is up")
	case r.Code == LostLease:
		return New(r.Code, "node", node).CauseAs("{node} could not renew its lease")
	case r.Code == StopFailed && r.Get("group") != "":
		return New(r.Code, "node", node, "group", r.Get("group"), "why", r.Get("why")).CauseAs("group {group} could not be stopped on {node}: {why}")
	}
	return r.Cause()
}

// PastCause is like BriefCause but uses the past tense, for a node that may have recovered since.
func (r Reason) PastCause(node string) Cause {
	switch r.Code {
	case LostSilent:
		return New(r.Code, "node", node).CauseAs("the heartbeats of {node} stopped")
	case LostDaemon:
		return New(r.Code, "node", node).CauseAs("the picket daemon on {node} stopped")
	}
	return r.BriefCause(node)
}

// Brief returns the text of BriefCause.
func (r Reason) Brief(node string) string { return r.BriefCause(node).Text() }

// BriefPast returns the text of PastCause.
func (r Reason) BriefPast(node string) string { return r.PastCause(node).Text() }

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

// definition is a row of the catalogue.
type definition struct {
	code     Code
	severity Severity
	traits   Traits
	text     string
	remedy   Remedy
}

// define returns the row for c. For an unknown code, the text is the code.
func define(c Code) definition {
	i := sort.Search(len(catalogue), func(i int) bool { return catalogue[i].code >= c })
	if i < len(catalogue) && catalogue[i].code == c {
		return catalogue[i]
	}
	return definition{code: c, severity: Info, text: string(c)}
}

// Severity returns the severity of c, which is Info for an unknown code.
func (c Code) Severity() Severity { return define(c).severity }

// Explain returns the catalogue entry for c. For an unknown code, it returns an Info entry whose text is the
// code.
func Explain(c Code) Entry {
	d := define(c)
	return Entry{Code: c, Severity: d.severity, Text: d.text, Action: d.remedy.String()}
}

// All returns a copy of the catalogue, sorted by code.
func All() []Entry {
	all := make([]Entry, len(catalogue))
	for i, d := range catalogue {
		all[i] = Explain(d.code)
	}
	return all
}

// RewordForTest replaces every template in the catalogue with the result of reword, until restore is called. Tests use it to
// show that no decision depends on wording. No other goroutine may use this package during either call.
func RewordForTest(reword func(template string) string) (restore func()) {
	original := catalogue
	catalogue = slices.Clone(original)
	for i := range catalogue {
		d := &catalogue[i]
		d.text, d.remedy = reword(d.text), slices.Clone(d.remedy)
		for j, s := range d.remedy {
			d.remedy[j].Text = reword(s.Text)
			if s.Command != "" {
				d.remedy[j].Command = reword(s.Command)
			}
		}
	}
	return func() { catalogue = original }
}
