package convert

import (
	"errors"
	"fmt"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/convert/captured"
	"github.com/picket-ha/picket/cmd/picket/plaintext"
	"github.com/picket-ha/picket/consensus/ids"
)

// Text is a decoded configuration file.
type Text struct {
	// Lines holds the lines of the file. Quotes, spaces and hyphens that a word processor or a web page
	// replaced are converted back to ASCII.
	Lines []string
	// Exact holds the same lines without that conversion, for syntaxes in which such characters may be
	// intended.
	Exact string
}

// Read decodes data and extracts the configuration from it, however it was saved or captured (see the packages
// plaintext and captured). Comments in a legacy code page are harmless. file is the label used in findings, and
// name is the file's name on the nodes, or "" if that is unknown.
//
// Importers number the returned Lines from 1, and the Log translates those numbers into lines of the user's
// file. If the data cannot be read, Read records an error and returns false.
func (l *Log) Read(file, name string, data []byte) (Text, bool) {
	s, err := plaintext.Decode(data)
	var bad *plaintext.Error
	var found captured.Text
	if !errors.As(err, &bad) || s != "" {
		found, bad = captured.Read(s, name)
	}
	delete(l.sourceLines, file)
	if bad != nil {
		l.Unreadable(file, bad)
		return Text{}, false
	}
	if n := len(found.Around); n > 0 {
		l.Dropped(file, found.Around[0], "check that these lines are not part of the configuration",
			"the text around the configuration was ignored (%d lines between this line and line %d)", n, found.Around[n-1])
	}
	if found.Gap > 0 {
		l.Todo(file, found.Gap, "import the complete file, unless the missing lines are blank or comments",
			"the line numbers show that lines are missing before this one")
	}
	var lines []string
	var numbers []int
	for _, line := range found.Lines {
		lines, numbers = append(lines, line.Text), append(numbers, line.Number)
	}
	if l.sourceLines == nil {
		l.sourceLines = map[string][]int{}
	}
	l.sourceLines[file] = numbers
	exact := strings.Join(lines, "\n")
	return Text{Lines: strings.Split(plaintext.Plain(exact), "\n"), Exact: exact}, true
}

// SourceLine translates a 1-based line number of a [Text] into the line number in the user's file.
func (l *Log) SourceLine(file string, line int) int {
	if numbers := l.sourceLines[file]; line > 0 && len(numbers) > 0 {
		return numbers[min(line, len(numbers))-1]
	}
	return line
}

// Printable prepares a value from the input for use in a message. It is [PrintableN] with a limit of 80 bytes.
func Printable(s string) string { return PrintableN(s, 80) }

// PrintableN replaces every character of s that is not printable ASCII with '?', and truncates the result to at
// most n bytes.
func PrintableN(s string, n int) string {
	s = strings.Map(func(r rune) rune {
		if r < ' ' || r > '~' {
			return '?'
		}
		return r
	}, s)
	if len(s) > n {
		s = s[:n-3] + "..."
	}
	return s
}

// SanitizeName turns s into a valid picket name, which consists of lower-case letters, digits and hyphens. It
// returns "" if s has no letter or digit.
func SanitizeName(s string) string {
	var b strings.Builder
	for _, r := range strings.ToLower(s) {
		switch {
		case r >= 'a' && r <= 'z' || r >= '0' && r <= '9':
			b.WriteRune(r)
		case b.Len() > 0 && !strings.HasSuffix(b.String(), "-"):
			b.WriteByte('-')
		}
	}
	out := strings.Trim(b.String(), "-")
	if out != "" && out[0] <= '9' {
		out = "n" + out
	}
	if len(out) > ids.MaxName-4 { // leave space for the suffix that UniqueName adds
		out = strings.Trim(out[:ids.MaxName-4], "-")
	}
	return out
}

// JoinAnd joins words as an English list: "a", "a and b" or "a, b and c".
func JoinAnd(words []string) string {
	if len(words) < 2 {
		return strings.Join(words, "")
	}
	return strings.Join(words[:len(words)-1], ", ") + " and " + words[len(words)-1]
}

// IsPlainWord reports whether s can appear unquoted in an option string or a command line.
func IsPlainWord(s string) bool {
	return s != "" && len(s) <= 253 && s[0] != '-' && strings.IndexFunc(s, func(r rune) bool {
		return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("._-:@", r))
	}) < 0
}

// NodeNames returns a distinct picket node name for each host. It uses the first label of the host name if
// possible, then the whole host name, and otherwise nodeN.
func NodeNames(hosts []string) []string {
	var out []string
	used := map[string]bool{}
	for i, h := range hosts {
		label, _, _ := strings.Cut(h, ".")
		n := SanitizeName(label)
		if n == "" || used[n] {
			n = SanitizeName(h)
		}
		for k := i + 1; n == "" || used[n]; k++ {
			n = fmt.Sprintf("node%d", k)
		}
		used[n] = true
		out = append(out, n)
	}
	return out
}

// UniqueName returns name, with a numeric suffix if name is already in used. It adds the result to used.
func UniqueName(name string, used map[string]bool) string {
	out := name
	for n := 2; used[out]; n++ {
		out = fmt.Sprintf("%s-%d", name, n)
	}
	used[out] = true
	return out
}

// ClusterName returns the name that the administrator requested, or else the first usable candidate from the
// configuration, or else "picket".
func ClusterName(requested string, candidates ...string) string {
	if requested != "" {
		return requested
	}
	for _, s := range candidates {
		if n := SanitizeName(s); n != "" {
			return n
		}
	}
	return "picket"
}
