package captured

import (
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var (
	// lineNumberPrefix matches what 'cat -n', nl, 'grep -n' and editors write before a line.
	lineNumberPrefix = regexp.MustCompile(`^ *(\d+)(?:[\t :-]|$)`)
	// filePrefix matches what 'grep -H' writes there, and hosted what pdsh and clush do.
	filePrefix = regexp.MustCompile(`^((?:[\w.~-]*/)+[\w.-]+|[\w.-]+\.(?:cf|conf|xml|txt)|haresources|authkeys):`)
	hostPrefix = regexp.MustCompile(`^([a-z][\w.-]*):(?: |$)`)
	// fileTitle matches what head and tail write above each file.
	fileTitle = regexp.MustCompile(`^==> (\S+) <==$`)
)

// stripPrefixes takes off what a program has written before every line, or above every file.
func (r *reader) stripPrefixes() bool {
	return r.stripLineNumbers() || r.stripSourcePrefixes(filePrefix, 1) || r.stripSourcePrefixes(hostPrefix, 3) || r.stripFileTitles()
}

// contentLines are the lines that have a prefix if any has: not the empty ones, those by which grep separates, or vi's tildes.
func (r *reader) contentLines() []Line {
	return slices.DeleteFunc(slices.Clone(r.Lines), func(l Line) bool {
		return l.isBlank() || l.Text == "--" || strings.TrimSpace(l.Text) == "~"
	})
}

// stripLineNumbers takes off numbers that rise from line to line.
func (r *reader) stripLineNumbers() bool {
	lines, last, gap := r.contentLines(), 0, 0
	for i, l := range lines {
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
		last, lines[i].Text = n, l.Text[len(m[0]):]
	}
	if len(lines) == 0 {
		return false
	}
	r.Lines, r.Gap = lines, gap
	return true
}

// stripSourcePrefixes takes off the names of files or hosts, if each stands before some lines at least.
func (r *reader) stripSourcePrefixes(prefix *regexp.Regexp, minLines int) bool {
	var names []string
	bySource := map[string][]Line{}
	for _, l := range r.contentLines() {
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

// stripFileTitles takes off the names that stand above files.
func (r *reader) stripFileTitles() bool {
	var names []string
	bySource := map[string][]Line{}
	for _, l := range r.contentLines() {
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

// selectSource leaves the lines of the source that is meant.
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
			r.ignore(bySource[n]...)
		}
	}
	lines, ok := r.selectConfig(parts, "file or host", "put the lines of each one in a separate file")
	r.Lines = lines
	return ok
}
