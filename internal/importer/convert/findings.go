package convert

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/picket-ha/picket/internal/plaintext"
)

// Limits on the size of a report. Nobody would read a longer one line by line.
const (
	maxErrors   = 20
	maxFindings = 1000
)

// Grade is the category of a finding.
type Grade string

// The grades, in the order in which a report lists them.
const (
	Lost    Grade = "lost"    // a service or a guarantee of the old cluster is missing
	Unsafe  Grade = "unsafe"  // the old configuration risked data loss or an outage
	Todo    Grade = "to do"   // the administrator must decide or do something
	Mapped  Grade = "becomes" // a setting was translated or approximated
	Dropped Grade = "dropped" // a setting has no equivalent in picket
)

// Grades lists all grades in report order.
var Grades = []Grade{Lost, Unsafe, Todo, Mapped, Dropped}

// Finding is a one-sentence remark about one location in the original configuration.
type Finding struct {
	Grade Grade
	File  string // "" if the input is a single file
	Line  int    // 1-based, or 0 for the whole file
	Text  string
	Fix   string // remedy, or "" if no action is needed
}

// Location returns FILE:LINE, or whichever of the two is known.
func (f Finding) Location() string {
	switch {
	case f.Line == 0:
		return f.File
	case f.File == "":
		return fmt.Sprintf("line %d", f.Line)
	}
	return fmt.Sprintf("%s:%d", f.File, f.Line)
}

// Sentence returns the text followed by the remedy, without the location.
func (f Finding) Sentence() string {
	if f.Fix == "" {
		return f.Text
	}
	return f.Text + "; " + f.Fix
}

// String formats the finding as one line with its grade, location, text and remedy.
func (f Finding) String() string { return string(f.Grade) + " " + f.withLocation() }

func (f Finding) withLocation() string {
	if p := f.Location(); p != "" {
		return p + ": " + f.Sentence()
	}
	return f.Sentence()
}

// Errors lists the locations at which the input could not be parsed, sorted by file and line.
type Errors []Finding

// Error returns one line for each error.
func (e Errors) Error() string {
	var lines []string
	for _, f := range e {
		lines = append(lines, f.withLocation())
	}
	return strings.Join(lines, "\n")
}

// IsTooCostly reports whether the input was refused only because of the cost of converting it.
func (e Errors) IsTooCostly() bool { return len(e) == 1 && e[0].Grade == Lost }

// Log collects the findings and errors of an import. The zero value is ready to use.
type Log struct {
	// Files lists the file names in the order in which their findings are reported.
	Files       []string
	Findings    []Finding
	Unserved    []string // collected for Result.Unserved
	errs        Errors
	isOversized bool // errs holds the error of FailOversized
	// secretFiles maps an owner and a secret value to the path of its file, and secretFileNames holds the names in use.
	secretFiles     map[[2]string]string
	secretFileNames map[string]bool
}

// Fail records an error at a location that cannot be parsed. Only the first maxErrors errors are kept.
func (l *Log) Fail(file string, line int, fix, format string, args ...any) {
	if len(l.errs) < maxErrors && !l.isOversized {
		l.errs = append(l.errs, Finding{File: file, Line: line, Text: fmt.Sprintf(format, args...), Fix: fix})
	}
}

// FailOversized records that the input exceeds a limit for which docs/reference/limits.md lists exit code 2. The first
// such error replaces all others, and the caller should stop reading.
func (l *Log) FailOversized(file string, line int, fix, format string, args ...any) {
	if !l.isOversized || l.errs.IsTooCostly() {
		l.errs, l.isOversized = nil, false
		l.Fail(file, line, fix+" (docs/reference/limits.md)", format, args...)
		l.isOversized = true
	}
}

// FailTooCostly is like [Log.FailOversized] for a limit with exit code 1, which only bounds the cost of an import.
// Input that is already known to be invalid keeps exit code 2.
func (l *Log) FailTooCostly(file string, line int, fix, format string, args ...any) {
	if l.isOversized {
		return
	}
	isValid := !l.Failed()
	if l.FailOversized(file, line, fix, format, args...); isValid {
		l.errs[0].Grade = Lost
	}
}

// IsOversized reports whether [Log.FailOversized] or [Log.FailTooCostly] has been called.
func (l *Log) IsOversized() bool { return l.isOversized }

// SplitClusterRemedy is the advice for a configuration that is larger than one picket cluster can be.
const SplitClusterRemedy = "remove what is not needed, or split the configuration and import each part as a separate cluster"

// FailUnreadable records an error for a file that could not be decoded as configuration text.
func (l *Log) FailUnreadable(file string, e *plaintext.Error) {
	l.Fail(file, e.Line, e.Fix, "%s", e.Text)
}

// NoteLost records that the generated configuration lacks a service that the old cluster ran, or a constraint that
// it always enforced. The text should state the consequence. Such a finding makes the import fail.
func (l *Log) NoteLost(file string, line int, fix, format string, args ...any) {
	l.addFinding(Lost, file, line, fix, fmt.Sprintf(format, args...))
}

// NoteUnsafe records something that was unsafe in the old configuration.
func (l *Log) NoteUnsafe(file string, line int, fix, format string, args ...any) {
	l.addFinding(Unsafe, file, line, fix, fmt.Sprintf(format, args...))
}

// NoteTodo records a task for the administrator. fix says what to do.
func (l *Log) NoteTodo(file string, line int, fix, format string, args ...any) {
	l.addFinding(Todo, file, line, fix, fmt.Sprintf(format, args...))
}

// NoteMapped records a setting that was translated or approximated.
func (l *Log) NoteMapped(file string, line int, fix, format string, args ...any) {
	l.addFinding(Mapped, file, line, fix, fmt.Sprintf(format, args...))
}

// NoteDropped records a setting that has no equivalent. The text should give the reason.
func (l *Log) NoteDropped(file string, line int, fix, format string, args ...any) {
	l.addFinding(Dropped, file, line, fix, fmt.Sprintf(format, args...))
}

// addFinding records a finding unless an identical one exists. Once the limit is reached, it records a single
// notice that the report is incomplete instead.
func (l *Log) addFinding(g Grade, file string, line int, fix, text string) {
	f := Finding{Grade: g, File: file, Line: line, Text: text, Fix: fix}
	limit := maxFindings
	if g == Lost { // less important findings must not crowd out a loss
		limit *= 2
	}
	if len(l.Findings) >= limit {
		f = incompleteReport
	}
	for i := len(l.Findings) - 1; i >= 0; i-- { // A duplicate is most likely among the latest findings.
		if l.Findings[i].Line == f.Line && l.Findings[i] == f {
			return
		}
	}
	l.Findings = append(l.Findings, f)
}

var incompleteReport = Finding{
	Grade: Todo, Fix: "import the configuration in smaller parts",
	Text: fmt.Sprintf("the report is incomplete, because it is limited to about %d entries", maxFindings),
}

// Failed reports whether any error has been recorded.
func (l *Log) Failed() bool { return len(l.errs) > 0 }

// Errors returns the recorded errors, sorted by file and line.
func (l *Log) Errors() Errors {
	slices.SortStableFunc(l.errs, l.compareLocations)
	return l.errs
}

// SortedFindings sorts the findings in place by grade, file and line, and returns them.
func (l *Log) SortedFindings() []Finding {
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

// ReasonsByKeyword builds a map from keywords to the reason why they are not imported. The arguments alternate
// between a reason and a space-separated list of the keywords that it applies to.
func ReasonsByKeyword(pairs ...string) map[string]string {
	out := map[string]string{}
	for i := 0; i < len(pairs); i += 2 {
		for w := range strings.FieldsSeq(pairs[i+1]) {
			out[w] = pairs[i]
		}
	}
	return out
}

// The following methods record findings that several importers share.

// NoteRenamedNode records a task for the administrator if a node's name in picket differs from its host name.
func (l *Log) NoteRenamedNode(file string, line int, host, name string) {
	if name != host {
		l.NoteTodo(file, line, "pass '--name "+name+"' to 'picket init' or 'picket join' on that node",
			"node %s is renamed to %s", Printable(host), name)
	}
}

// ParsePingAddr parses the address of a ping target. If host is not an IP address without a zone, it records a
// finding that describes the host as label, and returns false.
func (l *Log) ParsePingAddr(file string, line int, label, host string) (a netip.Addr, ok bool) {
	a, err := netip.ParseAddr(host)
	if err != nil || a.Zone() != "" {
		l.NoteTodo(file, line, "add its IP address to 'connectivity: {ping: [...]}'",
			"the %s %s was not imported, because picket pings only IP addresses so that a DNS outage cannot cause a failover",
			label, Printable(host))
		return a, false
	}
	return a.Unmap(), true
}

// NoteUnfencedNodes records how many nodes have no fence device, if there are any.
func (l *Log) NoteUnfencedNodes(file string, unfenced, total int) {
	if unfenced > 0 {
		l.NoteTodo(file, 0, "add a BMC ('fence: [{ipmitool: ...}]'), a hardware watchdog ('watchdog: {}'), or both",
			"%d of %d nodes have no fence device: if a node without a fence device or a watchdog fails, failover is "+
				"blocked until an operator confirms that the node is down", unfenced, total)
	}
}

// NoteWatchdogOnlyNodes records that a watchdog is the only fence device of some nodes, if that is so. The input does not say whether they
// are virtual machines.
func (l *Log) NoteWatchdogOnlyNodes(file string, nodes []Node) {
	if slices.ContainsFunc(nodes, func(n Node) bool { return len(n.Fence) == 1 && n.Fence[0][0].Key == Watchdog[0].Key }) {
		l.NoteTodo(file, 0, "give virtual machines a fence device for their hypervisor (docs/reference/fence-devices.md), or reserve "+
			"their shared disks (docs/how-to/shared-storage.md)",
			"picket does not accept softdog or the watchdog of a virtual machine as fencing, so a failover that requires fencing of "+
				"such a node waits for an operator")
	}
}

// WitnessRemedy is the advice given to a two-node cluster, which needs a tie-breaker.
const WitnessRemedy = "add a witness vote stored in the BMCs, on a file share or on a small server ('picket witness use'), " +
	"or join a third machine with --role witness"

// NoteMissingWitness records that the cluster needs a witness vote. extraRemedy is appended to [WitnessRemedy].
func (l *Log) NoteMissingWitness(file, extraRemedy string) {
	l.NoteTodo(file, 0, WitnessRemedy+extraRemedy,
		"picket requires quorum, so a cluster with only two votes cannot tolerate the loss of either node")
}
