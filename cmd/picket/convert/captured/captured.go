// Package captured extracts a configuration file from text that was captured from a terminal, an email, a
// Markdown page or an Ansible log.
//
// Each of these adds a layer around the original lines, such as prompts, quoting or line numbers. [ExtractConfig]
// removes layers until none is left. It accepts input that has only one interpretation and rejects ambiguous
// input. The package performs no I/O.
package captured

import (
	"fmt"
	"slices"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/plaintext"
	"github.com/picket-ha/picket/consensus/lazyregexp"
)

// Line is a line of the configuration. Number is the 1-based number of the line of the captured text on which
// it begins.
type Line struct {
	Number int
	Text   string
}

// Text is a configuration with all surrounding layers removed.
type Text struct {
	Lines []Line
	// Around lists the numbers of the lines that were ignored as text around the configuration.
	Around []int
	// Gap is the number of the first line at which the numbering from 'grep -n' or 'cat -n' skips lines, or 0
	// if no lines are skipped.
	Gap int
}

// maxLayers limits how many layers Read removes. It exceeds the number needed for a quoted email that contains
// a numbered listing from a terminal.
const maxLayers = 8

// reader holds the state of Read. Each of its strip methods removes one kind of layer from Lines, and reports
// whether it removed anything.
type reader struct {
	Text
	wantedFile string // name of the file to extract, or "" for any
	fromMail   bool   // the text passed through a mail program, which may have folded its lines
	err        *plaintext.Error
}

// ExtractConfig removes all layers from text and returns the configuration. If the text shows several files, name (such
// as "ha.cf") selects one of them; "" does not select by name. Text that has no layers is returned line by
// line.
func ExtractConfig(text, name string) (Text, *plaintext.Error) {
	r := &reader{wantedFile: name}
	r.Lines = make([]Line, 0, strings.Count(text, "\n")+1)
	for s := range strings.SplitSeq(text, "\n") {
		r.Lines = append(r.Lines, Line{len(r.Lines) + 1, normalizeSpaces(s)})
	}
	if r.rejectConflict() {
		return Text{}, r.err
	}
	// The layers are listed from the outermost to the innermost. After removing one, start again with the
	// outermost.
	layers := []func() bool{
		r.stripMailHeaders, r.decodeUndeclaredQuotedPrintable, r.stripMailQuoting, r.stripTerminalCodes, r.stripStyleTags,
		r.extractCodeBlock, r.extractAnsibleOutput, r.extractFromShellSession, r.stripPrefixes,
	}
	for range maxLayers {
		if !slices.ContainsFunc(layers, func(strip func() bool) bool { return strip() || r.err != nil }) {
			break
		}
		if r.err != nil || r.rejectConflict() {
			return Text{}, r.err
		}
	}
	r.rejoinFoldedLines()
	slices.Sort(r.Around)
	return r.Text, nil
}

// rejectConflict records an error if the current lines contain a merge conflict marker, and reports whether they
// do. It runs for every layer, because one layer can hide a marker, and removing another can damage it.
func (r *reader) rejectConflict() bool {
	lines := make([]string, len(r.Lines))
	for i, l := range r.Lines {
		lines[i] = l.Text
	}
	e := plaintext.FindConflictMarker(lines)
	if e != nil {
		r.fail(r.Lines[e.Line-1], e.Fix, "%s", e.Text)
	}
	return e != nil
}

// fail records an error at line l, which ends Read. Only the first error is kept. It returns false so that a
// strip method can return its result.
func (r *reader) fail(l Line, fix, format string, args ...any) bool {
	if r.err == nil {
		r.err = &plaintext.Error{Line: l.Number, Text: fmt.Sprintf(format, args...), Fix: fix}
	}
	return false
}

// recordIgnoredLines records that the lines are not part of the configuration.
func (r *reader) recordIgnoredLines(lines ...Line) {
	for _, l := range lines {
		if !l.isBlank() {
			r.Around = append(r.Around, l.Number)
		}
	}
}

// anyLineMatches reports whether re matches any of the current lines.
func (r *reader) anyLineMatches(re matcher) bool { return indexMatch(r.Lines, re) >= 0 }

func indexMatch(lines []Line, re matcher) int {
	return slices.IndexFunc(lines, func(l Line) bool { return re.MatchString(l.Text) })
}

func (l Line) isBlank() bool { return strings.TrimSpace(l.Text) == "" }

func allBlank(lines []Line) bool {
	return !slices.ContainsFunc(lines, func(l Line) bool { return !l.isBlank() })
}

// normalizeSpaces replaces the no-break spaces of emails and web pages with ordinary spaces.
func normalizeSpaces(s string) string { return strings.ReplaceAll(s, "\u00a0", " ") }

// splitLines splits text that was packed into one line of the input. Every resulting line gets the given
// number.
func splitLines(number int, text string) []Line {
	var out []Line
	for s := range strings.SplitSeq(text, "\n") {
		out = append(out, Line{number, normalizeSpaces(strings.TrimRight(s, "\r"))})
	}
	return out
}

// configStatement matches lines that occur in a Pacemaker, keepalived or Heartbeat configuration but not in
// prose about one. The line may still have a file name and a line number as its prefix.
var configStatement = lazyregexp.New(`^[\s>]*([\w./-]+:)?\s*(\d+[\t :-])?\s*(` + strings.Join([]string{
	`<[a-z_]+( [\w-]+=".*)?/?>`,
	`primitive \S+ \S*[:A-Z]\S*`,
	`(location|colocation|order) \S+ .*(inf|INFINITY|\d|Mandatory|Optional): `,
	`(group|ms|clone) [\w.-]+( [\w.-]+)* \\$`,
	`(params|meta|property|op \w+) [\w-]+=`,
	`(Resource: \S+ \(|Cluster Name: |Stonith Devices:|(Location|Ordering|Colocation) Constraints:|Resources:$)`,
	`(vrrp_\w+|global_defs|virtual_\w+|real_server|track_\w+)( \S+){0,2} *\{`,
	`(virtual_router_id|priority|advert_int|keepalive|deadtime|initdead|udpport) \d+\w*\s*($|#)`,
	`(auto_failback (on|off)|[bum]cast [a-z]+\d)`,
	`[\w.-]+(\s+\S+)*?\s+\w+::[\w/]`,
	`[\w.-]+\s+\d+\.\d+\.\d+\.\d+/\d+`,
}, "|") + `)`)

// selectConfig returns the part of a text that is the configuration. If any part contains a configuration
// statement, the parts without one are ignored. It fails unless all remaining parts have the same words. what
// names the kind of part in the error message.
func (r *reader) selectConfig(parts [][]Line, what, fix string) ([]Line, bool) {
	parts = slices.DeleteFunc(parts, allBlank)
	if slices.ContainsFunc(parts, func(p []Line) bool { return indexMatch(p, configStatement) >= 0 }) {
		parts = slices.DeleteFunc(parts, func(p []Line) bool {
			other := indexMatch(p, configStatement) < 0
			if other {
				r.recordIgnoredLines(p...)
			}
			return other
		})
	}
	if len(parts) == 0 {
		return nil, true
	}
	if len(parts) == 1 {
		return parts[0], true
	}
	first := allWords(parts[0])
	for _, p := range parts[1:] {
		if !slices.Equal(allWords(p), first) {
			return nil, r.fail(p[0], fix, "this %s differs from the one on line %d, and only one can be imported",
				what, parts[0][0].Number)
		}
	}
	return parts[0], true
}

func allWords(lines []Line) []string {
	var out []string
	for _, l := range lines {
		out = append(out, strings.Fields(l.Text)...)
	}
	return out
}
