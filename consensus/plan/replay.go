package plan

import (
	"regexp"
	"slices"
	"strings"
)

// ReplayAndCompare makes the saved decision again and reports whether the result is the same. It compares operations, states,
// reason codes and their structured arguments, and ignores wording, which differs between versions.
func (in Input) ReplayAndCompare() (Plan, bool) {
	p := Decide(in.State, in.Facts)
	return p, slices.EqualFunc(in.Decided, renderLines(p), func(then, now string) bool {
		return parseLine(then).equal(parseLine(now))
	})
}

// savedLine is a line of Render, which is the only form in which released versions have saved their decisions.
type savedLine struct {
	head string // the operation, or the subject and its state
	code string
	args map[string]string // without proseArgs
}

// proseArgs are the arguments of reasons whose values are human-readable phrases.
var proseArgs = []string{"apart", "because", "by", "cause", "cost", "do", "do_command", "do_risky", "end", "have", "how", "power", "remedy", "result",
	"until", "what", "why"}

// formerHeads translates the descriptions of operations in older versions to those of state.DescribePlanned.
var formerHeads = []struct {
	former  *regexp.Regexp
	current string
}{
	{regexp.MustCompile(`: condemn `), ": fence "},
	{regexp.MustCompile(`: extend (epoch \d+) no more$`), ": stop renewing $1"},
	{regexp.MustCompile(` has ended by itself: `), " has expired: "},
	{regexp.MustCompile(`: (\S+) owns nothing until it is cleared$`), ": quarantine $1"},
	{regexp.MustCompile(`: what happened on (\S+) at (entry \d+) was long ago$`), ": expire the failure record of $1 from $2"},
	{regexp.MustCompile(`: the wish of (entry \d+) ends$`), ": expire the operator request of $1"},
}

var (
	reasonSuffix = regexp.MustCompile(`^(.*?) \[([A-Z_]*)( .*)?\]$`)
	argumentKey  = regexp.MustCompile(` ([a-z_]+)=`)
)

func parseLine(line string) savedLine {
	l, args := savedLine{head: line, args: map[string]string{}}, ""
	if m := reasonSuffix.FindStringSubmatch(line); m != nil {
		l.head, l.code, args = m[1], m[2], m[3]
	}
	for _, h := range formerHeads {
		l.head = h.former.ReplaceAllString(l.head, h.current)
	}
	values := argumentKey.Split(args, -1)
	for i, m := range argumentKey.FindAllStringSubmatch(args, -1) {
		if _, seen := l.args[m[1]]; !seen && !slices.Contains(proseArgs, m[1]) {
			l.args[m[1]] = strings.TrimSpace(values[i+1])
		}
	}
	return l
}

// equal ignores an argument that only one line has, because newer versions add arguments to reasons.
func (l savedLine) equal(other savedLine) bool {
	for key, value := range l.args {
		if v, ok := other.args[key]; ok && v != value {
			return false
		}
	}
	return l.head == other.head && l.code == other.code
}
