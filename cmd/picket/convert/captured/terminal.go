package captured

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var (
	// escapeSequence matches a sequence of ECMA-48 at the begin of a text: a control sequence with its parameters and its final
	// letter, a string such as the title of the window, or a short one.
	escapeSequence = regexp.MustCompile(`^\x1b(?:\[([0-?]*)[ -/]*([@-~])|[\]Pk_^][^\x07\x1b]*(?:\x07|\x1b\\)?|[ -/]*[0-~])`)
	// visibleEscape matches colours whose escape was made visible, by 'cat -v', less, syslog or a console of Windows.
	visibleEscape = regexp.MustCompile(`(?:\^\[|ESC|#033|[←␛\x{fffd}])(\[[\d;?]*[mKhl])`)
	// bareColorCode matches colours whose escape was lost on the way, and reset the one that ends them. Behind \033 or \e they are
	// part of a command.
	bareColorCode = regexp.MustCompile(`(\\033|\\e|\\x1[bB])?\[(?:\d{1,3}(?:;\d{1,3})*)?m`)
	bareResetCode = regexp.MustCompile(`(?:^|[^3ebB]|[^\\31][3ebB])\[0?0m`)
	// recorderBanner matches what script(1) and PuTTY write around a session.
	recorderBanner = regexp.MustCompile(`^(Script (started|done) on |(=~){5,}= PuTTY log )`)
)

const redirectRemedy = "redirect the output to a file (COMMAND | cat > FILE), and import that file"

// stripTerminalCodes makes of each line what a terminal has shown of it.
func (r *reader) stripTerminalCodes() bool {
	hasReset := func(l Line) bool { return strings.Contains(l.Text, "0m") && bareResetCode.MatchString(l.Text) }
	changed, escapesLost, session := false, slices.ContainsFunc(r.Lines, hasReset), r.anyLineMatches(recorderBanner)
	for i, l := range r.Lines {
		s := strings.TrimSuffix(visibleEscape.ReplaceAllString(l.Text, "\x1b$1"), "^M")
		if strings.ContainsAny(s, "\x1b\b\a\x0e\x0f") || session && strings.Contains(s, "\r") {
			var ok bool
			if s, ok = renderLine(s); !ok {
				return r.fail(l, redirectRemedy,
					"this line contains screen output from an editor or a pager, which may have shown only part of the text")
			}
		} else if escapesLost {
			s = bareColorCode.ReplaceAllStringFunc(s, func(m string) string {
				if m[0] == '\\' {
					return m
				}
				return ""
			})
		}
		if recorderBanner.MatchString(s) {
			s = ""
		}
		changed = changed || s != l.Text
		r.Lines[i].Text = s
	}
	return changed
}

// renderLine plays a line as a terminal does. It is not ok if the cursor leaves the line.
func renderLine(s string) (string, bool) {
	var row []rune
	cursor, next := 0, 0
	for i, c := range s {
		switch {
		case i < next:
		case c == '\x1b':
			m := escapeSequence.FindStringSubmatch(s[i:])
			if m == nil {
				continue
			}
			next = i + len(m[0])
			var ok bool
			if row, cursor, ok = applyControl(row, cursor, m[1], m[2]); !ok {
				return "", false
			}
		case c == '\r':
			cursor = 0
		case c == '\b':
			cursor = max(cursor-1, 0)
		case c < ' ' && c != '\t':
		case cursor < len(row):
			row[cursor] = c
			cursor++
		default:
			row = append(row, c)
			cursor++
		}
	}
	return string(row), true
}

// maxRowLength is longer than any line that somebody edits at a prompt.
const maxRowLength = 4096

// applyControl does what a control sequence does to a row and the place of the cursor in it.
func applyControl(row []rune, cursor int, params, final string) ([]rune, int, bool) {
	n, _ := strconv.ParseUint(params, 10, 8)
	count := max(int(n), 1)
	if len(row) > maxRowLength && (final == "C" || final == "@" || final == "P") {
		return row, cursor, false
	}
	switch final {
	case "K":
		if n == 0 {
			return row[:cursor], cursor, true
		}
		return nil, 0, true
	case "C":
		for cursor += count; len(row) < cursor; {
			row = append(row, ' ')
		}
	case "D":
		cursor = max(cursor-count, 0)
	case "G":
		cursor = min(count-1, len(row))
	case "P":
		row = slices.Delete(row, cursor, min(cursor+count, len(row)))
	case "@":
		row = slices.Insert(row, cursor, []rune(strings.Repeat(" ", count))...)
	case "H":
		return nil, 0, params == "" // that of clear(1)
	case "h":
		return row, cursor, !slices.Contains([]string{"?47", "?1047", "?1049"}, params) // the other screen
	case "A", "B", "d", "f", "L", "M":
		return row, cursor, false
	}
	return row, cursor, true
}
