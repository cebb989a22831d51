package convert

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/plaintext"
)

// Limits of a report: nobody reads more than that line by line.
const (
	maxErrors   = 20
	maxFindings = 1000
)

// Grade says of which kind a finding is.
type Grade string

// The grades, in the order in which they are shown.
const (
	Lost    Grade = "lost"    // what ran there, or always held there, and does not with the cluster file
	Unsafe  Grade = "unsafe"  // what could destroy data, or lose the service, there
	Todo    Grade = "to do"   // what a person has to decide or to do
	Mapped  Grade = "becomes" // what is said in another way
	Dropped Grade = "dropped" // what has no counterpart, and why
)

// Grades lists them in order.
var Grades = []Grade{Lost, Unsafe, Todo, Mapped, Dropped}

// Finding is one sentence about one place.
type Finding struct {
	Grade Grade
	File  string // "" where there is only one
	Line  int    // from 1; 0 for the file as a whole
	Text  string
	Fix   string // how to mend it, "" where nothing is to be done
}

// Location is FILE:LINE, or the part of it that is known.
func (f Finding) Location() string {
	switch {
	case f.Line == 0:
		return f.File
	case f.File == "":
		return fmt.Sprintf("line %d", f.Line)
	}
	return fmt.Sprintf("%s:%d", f.File, f.Line)
}

// Sentence is the text with its remedy, without the place.
func (f Finding) Sentence() string {
	if f.Fix == "" {
		return f.Text
	}
	return f.Text + "; " + f.Fix
}

// String is the finding in one line.
func (f Finding) String() string { return string(f.Grade) + " " + f.withLocation() }

func (f Finding) withLocation() string {
	if p := f.Location(); p != "" {
		return p + ": " + f.Sentence()
	}
	return f.Sentence()
}

// Errors are places that cannot be read, in order.
type Errors []Finding

// Error gives one line per place.
func (e Errors) Error() string {
	var lines []string
	for _, f := range e {
		lines = append(lines, f.withLocation())
	}
	return strings.Join(lines, "\n")
}

// Log gathers findings and errors. Files are the names of the files in the order in which they are reported.
type Log struct {
	Files       []string
	Findings    []Finding
	Unserved    []string // for Result
	errs        Errors
	sourceLines map[string][]int // of the lines that Read has found, by file
}

// Fail notes a place that cannot be read.
func (l *Log) Fail(file string, line int, fix, format string, args ...any) {
	if len(l.errs) < maxErrors {
		l.errs = append(l.errs, Finding{File: file, Line: l.SourceLine(file, line), Text: fmt.Sprintf(format, args...), Fix: fix})
	}
}

// Unreadable refuses a file that is no text.
func (l *Log) Unreadable(file string, e *plaintext.Error) { l.Fail(file, e.Line, e.Fix, "%s", e.Text) }

// Lost notes something that ran there and would not run here, or a relation that always held there and would not hold
// here. The text says what the loss means. An import with such a finding has failed.
func (l *Log) Lost(file string, line int, fix, format string, args ...any) {
	l.addFinding(Lost, file, line, fix, fmt.Sprintf(format, args...))
}

// Unsafe notes what was unsafe there.
func (l *Log) Unsafe(file string, line int, fix, format string, args ...any) {
	l.addFinding(Unsafe, file, line, fix, fmt.Sprintf(format, args...))
}

// Todo notes what is left to a person; fix says what to do.
func (l *Log) Todo(file string, line int, fix, format string, args ...any) {
	l.addFinding(Todo, file, line, fix, fmt.Sprintf(format, args...))
}

// Mapped notes what is said in another way.
func (l *Log) Mapped(file string, line int, fix, format string, args ...any) {
	l.addFinding(Mapped, file, line, fix, fmt.Sprintf(format, args...))
}

// Dropped notes what has no counterpart, with the reason.
func (l *Log) Dropped(file string, line int, fix, format string, args ...any) {
	l.addFinding(Dropped, file, line, fix, fmt.Sprintf(format, args...))
}

func (l *Log) addFinding(g Grade, file string, line int, fix, text string) {
	f := Finding{Grade: g, File: file, Line: l.SourceLine(file, line), Text: text, Fix: fix}
	limit := maxFindings
	if g == Lost { // lesser findings must not crowd out a loss
		limit *= 2
	}
	if len(l.Findings) >= limit {
		f = Finding{
			Grade: Todo, Fix: "import the configuration in smaller parts",
			Text: fmt.Sprintf("the report is incomplete, because it is limited to about %d entries", maxFindings),
		}
	}
	if !slices.Contains(l.Findings, f) {
		l.Findings = append(l.Findings, f)
	}
}

// Failed reports whether some place could not be read.
func (l *Log) Failed() bool { return len(l.errs) > 0 }

// Errors are the places that could not be read, in order.
func (l *Log) Errors() Errors {
	slices.SortStableFunc(l.errs, l.compareLocations)
	return l.errs
}

// Sorted are the findings by grade, file and line.
func (l *Log) Sorted() []Finding {
	slices.SortStableFunc(l.Findings, func(a, b Finding) int {
		if d := slices.Index(Grades, a.Grade) - slices.Index(Grades, b.Grade); d != 0 {
			return d
		}
		return l.compareLocations(a, b)
	})
	return l.Findings
}

func (l *Log) compareLocations(a, b Finding) int {
	if d := slices.Index(l.Files, a.File) - slices.Index(l.Files, b.File); d != 0 {
		return d
	}
	return a.Line - b.Line
}

// ReasonTable is a table of words of which nothing is made: each reason comes before the words that it is for.
func ReasonTable(pairs ...string) map[string]string {
	out := map[string]string{}
	for i := 0; i < len(pairs); i += 2 {
		for w := range strings.FieldsSeq(pairs[i+1]) {
			out[w] = pairs[i]
		}
	}
	return out
}

// Findings that readers have in common.

// NoteRenamedNode tells the administrator that a node has another name in picket.
func (l *Log) NoteRenamedNode(file string, line int, host, name string) {
	if name != host {
		l.Todo(file, line, "pass '--name "+name+"' to 'picket init' or 'picket join' on that node",
			"node %s is renamed to %s", Printable(host), name)
	}
}

// ParsePingAddr reads the address of a host that is pinged. In the message, what stands before the host.
func (l *Log) ParsePingAddr(file string, line int, label, host string) (a netip.Addr, ok bool) {
	a, err := netip.ParseAddr(host)
	if err != nil || a.Zone() != "" {
		l.Todo(file, line, "add its IP address to 'connectivity: {ping: [...]}'",
			"the %s %s was not imported, because picket pings only IP addresses so that a DNS outage cannot cause a failover",
			label, Printable(host))
		return a, false
	}
	return a.Unmap(), true
}

// NoteUnfencedNodes notes how many of the nodes have no fence device.
func (l *Log) NoteUnfencedNodes(file string, unfenced, total int) {
	if unfenced > 0 {
		l.Todo(file, 0, "add a BMC ('fence: [{ipmitool: ...}]'), a hardware watchdog ('watchdog: {}'), or both",
			"%d of %d nodes have no fence device: if a node without a fence device or a watchdog fails, failover is "+
				"blocked until an operator confirms that the node is down", unfenced, total)
	}
}

// WitnessRemedy is the remedy for two nodes.
const WitnessRemedy = "add a witness vote stored in the BMCs, on a file share or on a small server ('picket witness use'), " +
	"or join a third machine with --role witness"

// NoteMissingWitness asks for a third voter; more is added to the remedy.
func (l *Log) NoteMissingWitness(file, extraRemedy string) {
	l.Todo(file, 0, WitnessRemedy+extraRemedy,
		"picket requires quorum, so a cluster with only two votes cannot tolerate the loss of either node")
}
