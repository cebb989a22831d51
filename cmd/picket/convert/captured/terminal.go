package captured

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var (
	// escape matches a sequence of ECMA-48 at the begin of a text: a control sequence with its parameters and its final
	// letter, a string such as the title of the window, or a short one.
	escape = regexp.MustCompile(`^\x1b(?:\[([0-?]*)[ -/]*([@-~])|[\]Pk_^][^\x07\x1b]*(?:\x07|\x1b\\)?|[ -/]*[0-~])`)
	// shown matches colours whose escape was made visible, by 'cat -v', less, syslog or a console of Windows.
	shown = regexp.MustCompile(`(?:\^\[|ESC|#033|[←␛\x{fffd}])(\[[\d;?]*[mKhl])`)
	// bare matches colours whose escape was lost on the way, and reset the one that ends them. Behind \033 or \e they are
	// part of a command.
	bare  = regexp.MustCompile(`(\\033|\\e|\\x1[bB])?\[(?:\d{1,3}(?:;\d{1,3})*)?m`)
	reset = regexp.MustCompile(`(?:^|[^3ebB]|[^\\31][3ebB])\[0?0m`)
	// recorded matches what script(1) and PuTTY write around a session.
	recorded = regexp.MustCompile(`^(Script (started|done) on |(=~){5,}= PuTTY log )`)
)

const giveOutput = "redirect the output to a file (COMMAND | cat > FILE), and import that file"

// terminal makes of each line what a terminal has shown of it.
func (r *reader) terminal() bool {
	hasReset := func(l Line) bool { return strings.Contains(l.Text, "0m") && reset.MatchString(l.Text) }
	changed, lost, session := false, slices.ContainsFunc(r.Lines, hasReset), r.has(recorded)
	for i, l := range r.Lines {
		s := strings.TrimSuffix(shown.ReplaceAllString(l.Text, "\x1b$1"), "^M")
		if strings.ContainsAny(s, "\x1b\b\a\x0e\x0f") || session && strings.Contains(s, "\r") {
			var ok bool
			if s, ok = render(s); !ok {
				return r.refuse(l, giveOutput,
					"this line contains screen output from an editor or a pager, which may have shown only part of the text")
			}
		} else if lost {
			s = bare.ReplaceAllStringFunc(s, func(m string) string {
				if m[0] == '\\' {
					return m
				}
				return ""
			})
		}
		if recorded.MatchString(s) {
			s = ""
		}
		changed = changed || s != l.Text
		r.Lines[i].Text = s
	}
	return changed
}

// render plays a line as a terminal does. It is not ok if the cursor leaves the line.
func render(s string) (string, bool) {
	var row []rune
	at, next := 0, 0
	for i, c := range s {
		switch {
		case i < next:
		case c == '\x1b':
			m := escape.FindStringSubmatch(s[i:])
			if m == nil {
				continue
			}
			next = i + len(m[0])
			var ok bool
			if row, at, ok = control(row, at, m[1], m[2]); !ok {
				return "", false
			}
		case c == '\r':
			at = 0
		case c == '\b':
			at = max(at-1, 0)
		case c < ' ' && c != '\t':
		case at < len(row):
			row[at] = c
			at++
		default:
			row = append(row, c)
			at++
		}
	}
	return string(row), true
}

// maxRow is longer than any line that somebody edits at a prompt.
const maxRow = 4096

// control does what a control sequence does to a row and the place of the cursor in it.
func control(row []rune, at int, params, final string) ([]rune, int, bool) {
	n, _ := strconv.ParseUint(params, 10, 8)
	by := max(int(n), 1)
	if len(row) > maxRow && (final == "C" || final == "@" || final == "P") {
		return row, at, false
	}
	switch final {
	case "K":
		if n == 0 {
			return row[:at], at, true
		}
		return nil, 0, true
	case "C":
		for at += by; len(row) < at; {
			row = append(row, ' ')
		}
	case "D":
		at = max(at-by, 0)
	case "G":
		at = min(by-1, len(row))
	case "P":
		row = slices.Delete(row, at, min(at+by, len(row)))
	case "@":
		row = slices.Insert(row, at, []rune(strings.Repeat(" ", by))...)
	case "H":
		return nil, 0, params == "" // that of clear(1)
	case "h":
		return row, at, !slices.Contains([]string{"?47", "?1047", "?1049"}, params) // the other screen
	case "A", "B", "d", "f", "L", "M":
		return row, at, false
	}
	return row, at, true
}
