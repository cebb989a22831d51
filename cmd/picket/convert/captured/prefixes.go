package captured

import (
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var (
	// numbered matches what 'cat -n', nl, 'grep -n' and editors write before a line.
	numbered = regexp.MustCompile(`^ *(\d+)(?:[\t :-]|$)`)
	// filed matches what 'grep -H' writes there, and hosted what pdsh and clush do.
	filed  = regexp.MustCompile(`^((?:[\w.~-]*/)+[\w.-]+|[\w.-]+\.(?:cf|conf|xml|txt)|haresources|authkeys):`)
	hosted = regexp.MustCompile(`^([a-z][\w.-]*):(?: |$)`)
	// titled matches what head and tail write above each file.
	titled = regexp.MustCompile(`^==> (\S+) <==$`)
)

// prefixes takes off what a program has written before every line, or above every file.
func (r *reader) prefixes() bool {
	return r.numbers() || r.sources(filed, 1) || r.sources(hosted, 3) || r.titles()
}

// filled are the lines that have a prefix if any has: not the empty ones, those by which grep separates, or vi's tildes.
func (r *reader) filled() []Line {
	return slices.DeleteFunc(slices.Clone(r.Lines), func(l Line) bool {
		return l.blank() || l.Text == "--" || strings.TrimSpace(l.Text) == "~"
	})
}

// numbers takes off numbers that rise from line to line.
func (r *reader) numbers() bool {
	lines, last, gap := r.filled(), 0, 0
	for i, l := range lines {
		m := numbered.FindStringSubmatch(l.Text)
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

// sources takes off the names of files or hosts, if each stands before some lines at least.
func (r *reader) sources(prefix *regexp.Regexp, least int) bool {
	var names []string
	of := map[string][]Line{}
	for _, l := range r.filled() {
		m := prefix.FindStringSubmatch(l.Text)
		if m == nil {
			return false
		}
		if of[m[1]] == nil {
			names = append(names, m[1])
		}
		of[m[1]] = append(of[m[1]], Line{l.Number, l.Text[len(m[0]):]})
	}
	return !slices.ContainsFunc(names, func(n string) bool { return len(of[n]) < least }) && r.among(names, of)
}

// titles takes off the names that stand above files.
func (r *reader) titles() bool {
	var names []string
	of := map[string][]Line{}
	for _, l := range r.filled() {
		if m := titled.FindStringSubmatch(l.Text); m != nil {
			names = append(names, m[1])
		} else if len(names) == 0 {
			return false
		} else {
			of[names[len(names)-1]] = append(of[names[len(names)-1]], l)
		}
	}
	return r.among(names, of)
}

// among leaves the lines of the source that is meant.
func (r *reader) among(names []string, of map[string][]Line) bool {
	if len(names) == 0 {
		return false
	}
	wanted := func(name string) bool { return path.Base(name) == r.name }
	named := slices.ContainsFunc(names, wanted)
	var parts [][]Line
	for _, n := range names {
		if wanted(n) || !named {
			parts = append(parts, of[n])
		} else {
			r.skip(of[n]...)
		}
	}
	lines, ok := r.choose(parts, "file or host", "put the lines of each one in a separate file")
	r.Lines = lines
	return ok
}
