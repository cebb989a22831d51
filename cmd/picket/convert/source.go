package convert

import (
	"errors"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/convert/captured"
	"github.com/picket-ha/picket/cmd/picket/plaintext"
)

// maxLines limits the lines of one file, each of which costs about 100 bytes however short it is.
const maxLines = 500_000

// Text is a decoded configuration file.
type Text struct {
	// Lines holds the lines of the file. Quotes, spaces and hyphens that a word processor or a web page
	// replaced are converted back to ASCII.
	Lines []string
	// Exact holds the same lines without that conversion, for syntaxes in which such characters may be
	// intended.
	Exact string
}

// ExtractConfigText decodes data and extracts the configuration from it, however it was saved or captured (see the packages
// plaintext and captured). Comments in a legacy code page are harmless. file is the label used in findings, and
// name is the file's name on the nodes, or "" if that is unknown.
//
// Importers number the returned Lines from 1, and the Log translates those numbers into lines of the user's
// file. If the data cannot be read, Read records an error and returns false.
func (l *Log) ExtractConfigText(file, name string, data []byte) (Text, bool) {
	s, err := plaintext.Decode(data)
	delete(l.sourceLines, file)
	if line := findExcessLine(s); line > 0 {
		l.FailTooCostly(file, line, "import only the configuration", "the input has more than %d lines", maxLines)
		return Text{}, false
	}
	var bad *plaintext.Error
	var found captured.Text
	if !errors.As(err, &bad) || s != "" {
		found, bad = captured.ExtractConfig(s, name)
	}
	if bad != nil {
		l.FailUnreadable(file, bad)
		return Text{}, false
	}
	if n := len(found.Around); n > 0 {
		l.NoteDropped(file, found.Around[0], "check that these lines are not part of the configuration",
			"the text around the configuration was ignored (%d lines between this line and line %d)", n, found.Around[n-1])
	}
	if found.Gap > 0 {
		l.NoteLost(file, found.Gap, "import the complete file, unless the missing lines are blank or comments",
			"the line numbers show that lines are missing before this one, which may hold a resource or a constraint")
	}
	lines, numbers := make([]string, len(found.Lines)), make([]int, len(found.Lines))
	for i, line := range found.Lines {
		lines[i], numbers[i] = line.Text, line.Number
	}
	if l.sourceLines == nil {
		l.sourceLines = map[string][]int{}
	}
	l.sourceLines[file] = numbers
	exact := s
	if !consistsOf(s, lines) {
		exact = strings.Join(lines, "\n")
	}
	if plain := plaintext.ReplaceTypography(exact); plain != exact || exact != s || len(lines) == 0 {
		lines = strings.Split(plain, "\n")
	}
	return Text{Lines: lines, Exact: exact}, true
}

// findExcessLine returns the number of the line at which text exceeds maxLines, or 0. It includes the escaped line
// breaks of an Ansible log.
func findExcessLine(text string) int {
	number, escaped := 0, 0
	for line := range strings.Lines(text) {
		if number, escaped = number+1, escaped+strings.Count(line, `\n`); number+escaped > maxLines {
			return number
		}
	}
	return 0
}

// consistsOf reports whether joining lines would only make a copy of text.
func consistsOf(text string, lines []string) bool {
	for line := range strings.SplitSeq(text, "\n") {
		if len(lines) == 0 || lines[0] != line {
			return false
		}
		lines = lines[1:]
	}
	return len(lines) == 0
}

// SourceLine translates a 1-based line number of a [Text] into the line number in the user's file.
func (l *Log) SourceLine(file string, line int) int {
	if numbers := l.sourceLines[file]; line > 0 && len(numbers) > 0 {
		return numbers[min(line, len(numbers))-1]
	}
	return line
}
