package reason

import (
	"slices"
	"strings"
	"time"
)

// Problem is something that is wrong, in the form in which it travels from the planner to the status, alerts and the web
// UI. Decisions use its codes, arguments and flags. Its sentences are only printed.
type Problem struct {
	Code Code `json:"code"`
	// Subject is the node, group or device at fault, or "" if there is no single one.
	Subject string `json:"subject,omitempty"`
	// Causes explains the problem, in the order in which it should be read.
	Causes []Cause `json:"causes"`
	Remedy Remedy  `json:"remedy,omitempty"`
	// DeadlineMS is the time in milliseconds until picket stops waiting, and either takes its next step or asks for an
	// operator. It is 0 if picket is not handling the problem.
	DeadlineMS int64 `json:"deadline_ms,omitempty"`
	// Overdue is true if the problem normally ends without an operator, but has outlasted its deadline.
	Overdue bool `json:"overdue,omitempty"`
}

// Problem returns the problem of subject that has r as its only cause.
func (r Reason) Problem(subject string) Problem {
	p := Problem{Code: r.Code, Subject: subject, Causes: []Cause{r.Cause()}, Remedy: r.Remedy()}
	if left, err := time.ParseDuration(r.Get("left")); err == nil && r.Code.Has(Transient) {
		p.SetDeadline(left)
	}
	return p
}

// SetDeadline records that picket waits for at most another left. A wait that has no time left has no deadline, because
// something else must then be delaying the next step.
func (p *Problem) SetDeadline(left time.Duration) { p.DeadlineMS = max(0, left.Milliseconds()) }

// Cause is one fact that explains a problem.
type Cause struct {
	// Code is empty for a remark that has no reason code.
	Code Code  `json:"code,omitempty"`
	Args []Arg `json:"args,omitempty"`
	// Statements describes the fact for a person. Each can be printed on a line of its own.
	Statements []string `json:"statements"`
}

// clauseSeparator separates the statements of a template, and joins statements or steps into one sentence.
const clauseSeparator = "; "

// Cause returns the reason as the cause of a problem, in the words of the catalogue.
func (r Reason) Cause() Cause { return r.CauseAs(define(r.Code).text) }

// CauseAs is like Cause, but uses another template. The template must be a constant, so that text from users and agents
// enters only through arguments, which are never split.
func (r Reason) CauseAs(template string) Cause {
	c := Cause{Code: r.Code, Args: slices.DeleteFunc(slices.Clone(r.Args), Arg.IsRemedy)}
	for statement := range strings.SplitSeq(template, clauseSeparator) {
		c.Statements = append(c.Statements, r.expand(statement))
	}
	return c
}

// Remark returns a cause that has no reason code. kv alternates the keys and values of the template's arguments.
func Remark(template string, kv ...string) Cause { return New("", kv...).CauseAs(template) }

// Get returns the value of the first argument with the given key, or "" if there is none.
func (c Cause) Get(key string) string { return Reason{Args: c.Args}.Get(key) }

// Detail returns the error or the nested explanation that the cause quotes, or "" if it has none.
func (c Cause) Detail() string { return c.Get("why") }

// Quotes reports whether the detail of c is the cause other. A reason can nest another only as text, because reasons are
// stored in the Raft log.
func (c Cause) Quotes(other Cause) bool { return c.Detail() == other.Text() }

// Text returns the statements as one sentence.
func (c Cause) Text() string { return strings.Join(c.Statements, clauseSeparator) }

// Sentence returns the causes as one sentence.
func Sentence(causes []Cause) string { return strings.Join(Statements(causes), clauseSeparator) }

// Statements returns the statements of all the causes.
func Statements(causes []Cause) (all []string) {
	for _, c := range causes {
		all = append(all, c.Statements...)
	}
	return all
}

// subjectKeys lists the arguments that name what a reason is about.
var subjectKeys = []string{"node", "group", "resource", "device", "interface", "self", "peer", "target", "address", "key", "what"}

// SameFact reports whether two causes have the same code and are about the same thing. A remark is never the same fact as
// another cause.
func (c Cause) SameFact(other Cause) bool {
	return c.Code != "" && c.Code == other.Code && !slices.ContainsFunc(subjectKeys, func(key string) bool {
		a, b := c.Get(key), other.Get(key)
		return a != "" && b != "" && a != b
	})
}

// Key returns a string that is equal for problems with the same codes and arguments, apart from the given names.
func (p Problem) Key(ignoredNames ...string) string {
	var b strings.Builder
	b.WriteString(string(p.Code))
	for _, c := range p.Causes {
		b.WriteString("\x00" + string(c.Code))
		for _, a := range c.Args {
			b.WriteString("\x00" + a.Key + "=" + MaskNames(a.Value, ignoredNames...))
		}
	}
	return b.String()
}

// Seen is the list of causes that a reader has already seen. It is used to state a cause only once, however many groups,
// nodes and devices it affects.
type Seen []Cause

// HasFact reports whether the reader has seen the same fact as c.
func (s Seen) HasFact(c Cause) bool { return slices.ContainsFunc(s, c.SameFact) }

// HasDetail reports whether the reader has seen the detail of c, apart from the ages and delays in it.
func (s Seen) HasDetail(c Cause) bool {
	detail := MaskDurations(c.Detail())
	return detail != "" && slices.ContainsFunc(s, func(o Cause) bool { return MaskDurations(o.Detail()) == detail })
}

// Shorten returns the causes without the details that the reader has seen, and records them as seen.
func (s *Seen) Shorten(causes []Cause) []Cause {
	short := slices.Clone(causes)
	for i, c := range causes {
		if s.HasDetail(c) {
			short[i].Statements = nil
			for _, statement := range c.Statements {
				short[i].Statements = append(short[i].Statements, c.OmitDetail(statement))
			}
		}
		*s = append(*s, c)
	}
	return short
}

// OmitDetails returns text without the seen causes and details that it quotes after a colon.
func (s Seen) OmitDetails(text string) string {
	for _, c := range s {
		text = c.OmitDetail(omitQuote(text, c.Text()))
	}
	return text
}

// OmitDetail returns text without the detail of c, if it quotes that after a colon.
func (c Cause) OmitDetail(text string) string { return omitQuote(text, c.Detail()) }

func omitQuote(text, quote string) string {
	before, after, found := strings.Cut(text, ": "+quote)
	if quote != "" && found && (after == "" || strings.ContainsRune(";)", rune(after[0]))) {
		return before + after
	}
	return text
}

// CutHeading splits a sentence for layout at its first colon outside parentheses. Its results are those of [strings.Cut].
func CutHeading(sentence string) (heading, rest string, found bool) {
	depth := 0
	for i, c := range sentence {
		switch {
		case c == '(':
			depth++
		case c == ')' && depth > 0:
			depth--
		case depth == 0 && strings.HasPrefix(sentence[i:], ": "):
			return sentence[:i], sentence[i+len(": "):], true
		}
	}
	return sentence, "", false
}

// WithDuration appends duration d to the first clause of text, as in "web is DOWN for 12s: ...". It returns
// text unchanged if d is less than a second.
func WithDuration(text string, d time.Duration) string {
	first, rest, more := CutHeading(text)
	if first += durationSuffix(d); more {
		first += ": " + rest
	}
	return first
}

func durationSuffix(d time.Duration) string {
	if d < time.Second {
		return ""
	}
	return " for " + d.Truncate(time.Second).String()
}
