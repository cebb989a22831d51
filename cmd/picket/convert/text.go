package convert

import (
	"errors"
	"fmt"
	"strings"

	"github.com/picket-ha/picket/cmd/picket/convert/captured"
	"github.com/picket-ha/picket/cmd/picket/plaintext"
	"github.com/picket-ha/picket/consensus/ids"
)

// Text is the text of a configuration.
type Text struct {
	// Lines have ASCII again for the quotes, blanks and hyphens that word processors and web pages have made.
	Lines []string
	// Exact is the same lines with those characters, for a syntax in which they may be meant.
	Exact string
}

// Read finds the configuration in a file as people save and capture it (packages plaintext and captured); a comment in
// an old code page does no harm. name is what the file is called on the nodes, "" if that is not known. Readers count
// the Lines from 1, and the log turns their numbers into those of the user's file. What cannot be read is a failure.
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

// SourceLine is the number that a line of a Text has in the user's file.
func (l *Log) SourceLine(file string, line int) int {
	if numbers := l.sourceLines[file]; line > 0 && len(numbers) > 0 {
		return numbers[min(line, len(numbers))-1]
	}
	return line
}

// Printable makes a word of the files printable, and short enough for a message.
func Printable(s string) string { return PrintableN(s, 80) }

// PrintableN makes a text of the files printable, and cuts it to n bytes at most.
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

// SanitizeName makes a name for picket of a text: its lower-case letters, digits and hyphens. It is "" if none is left.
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
	if len(out) > ids.MaxName-4 { // room for a number behind it
		out = strings.Trim(out[:ids.MaxName-4], "-")
	}
	return out
}

// JoinAnd is "a", "a and b" or "a, b and c".
func JoinAnd(words []string) string {
	if len(words) < 2 {
		return strings.Join(words, "")
	}
	return strings.Join(words[:len(words)-1], ", ") + " and " + words[len(words)-1]
}

// IsPlainWord says whether a text can stand in an option string, or a command line, without quotes.
func IsPlainWord(s string) bool {
	return s != "" && len(s) <= 253 && s[0] != '-' && strings.IndexFunc(s, func(r rune) bool {
		return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("._-:@", r))
	}) < 0
}

// NodeNames gives hosts their names in picket: the first labels of the host names, as long as they differ.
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

// UniqueName returns a name that is not used yet: the given one, or that with a number behind it.
func UniqueName(name string, used map[string]bool) string {
	out := name
	for n := 2; used[out]; n++ {
		out = fmt.Sprintf("%s-%d", name, n)
	}
	used[out] = true
	return out
}

// ClusterName is the name that the administrator gave, or else the first one of the configuration that can be used.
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
