package captured

import (
	"iter"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/consensus/lazyregexp"
)

var (
	// lineNumberPrefix matches the line numbers added by 'cat -n', nl, 'grep -n' and editors.
	lineNumberPrefix = lazyregexp.New(`^ *(\d+)(?:[\t :-]|$)`)
	// filePrefix matches the file name added by 'grep -H', and hostPrefix matches the host name added by pdsh
	// and clush.
	filePrefix = lazyregexp.New(`^((?:[\w.~-]*/)+[\w.-]+|[\w.-]+\.(?:cf|conf|xml|txt)|haresources|authkeys):`)
	hostPrefix = lazyregexp.New(`^([a-z][\w.-]*):(?: |$)`)
	// fileTitle matches the title that head and tail print above each file.
	fileTitle = lazyregexp.New(`^==> (\S+) <==$`)
)

// stripPrefixes removes text that a program added before every line or above every file.
func (r *reader) stripPrefixes() bool {
	return r.stripLineNumbers() || r.stripSourcePrefixes(filePrefix, 1) || r.stripSourcePrefixes(hostPrefix, 3) || r.stripFileTitles()
}

// contentLines returns the lines that must carry a prefix if any line does. It omits blank lines, grep's
// separators and vi's tildes.
func (r *reader) contentLines() iter.Seq[Line] {
	return func(yield func(Line) bool) {
		for _, l := range r.Lines {
			if !l.isBlank() && l.Text != "--" && strings.TrimSpace(l.Text) != "~" && !yield(l) {
				return
			}
		}
	}
}

// stripLineNumbers removes line numbers, provided that every line has one and that they increase.
func (r *reader) stripLineNumbers() bool {
	var lines []Line
	last, gap := 0, 0
	for l := range r.contentLines() {
		m := lineNumberPrefix.FindStringSubmatch(l.Text)
		if m == nil {
			return false
		}
		n, _ := strconv.Atoi(m[1])
		if n <= last {
			return false
		}
		if n > last+1 && gap == 0 {
			gap = l.Number
		}
		last, lines = n, append(lines, Line{l.Number, l.Text[len(m[0]):]})
	}
	if len(lines) == 0 {
		return false
	}
	r.Lines, r.Gap = lines, gap
	return true
}

// stripSourcePrefixes removes file or host names that match prefix, provided that every line has one and that
// each name precedes at least minLines lines.
func (r *reader) stripSourcePrefixes(prefix *lazyregexp.Regexp, minLines int) bool {
	var names []string
	bySource := map[string][]Line{}
	for l := range r.contentLines() {
		m := prefix.FindStringSubmatch(l.Text)
		if m == nil {
			return false
		}
		if bySource[m[1]] == nil {
			names = append(names, m[1])
		}
		bySource[m[1]] = append(bySource[m[1]], Line{l.Number, l.Text[len(m[0]):]})
	}
	return !slices.ContainsFunc(names, func(n string) bool { return len(bySource[n]) < minLines }) && r.selectSource(names, bySource)
}

// stripFileTitles removes the titles that head and tail print above files.
func (r *reader) stripFileTitles() bool {
	var names []string
	bySource := map[string][]Line{}
	for l := range r.contentLines() {
		if m := fileTitle.FindStringSubmatch(l.Text); m != nil {
			names = append(names, m[1])
		} else if len(names) == 0 {
			return false
		} else {
			bySource[names[len(names)-1]] = append(bySource[names[len(names)-1]], l)
		}
	}
	return r.selectSource(names, bySource)
}

// selectSource keeps the lines of one file or host. It prefers the sources that have the wanted file name, and
// lets selectConfig choose among the candidates.
func (r *reader) selectSource(names []string, bySource map[string][]Line) bool {
	if len(names) == 0 {
		return false
	}
	wanted := func(name string) bool { return path.Base(name) == r.wantedFile }
	named := slices.ContainsFunc(names, wanted)
	var parts [][]Line
	for _, n := range names {
		if wanted(n) || !named {
			parts = append(parts, bySource[n])
		} else {
			r.recordIgnoredLines(bySource[n]...)
		}
	}
	lines, ok := r.selectConfig(parts, "file or host", "put the lines of each one in a separate file")
	r.Lines = lines
	return ok
}
