package captured

import (
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/consensus/lazyregexp"
)

var (
	// escapeSequence matches an ECMA-48 sequence at the start of a string: a control sequence (capturing its
	// parameters and final byte), a control string such as a window title, or a short escape.
	escapeSequence = lazyregexp.New(`^\x1b(?:\[([0-?]*)[ -/]*([@-~])|[\]Pk_^][^\x07\x1b]*(?:\x07|\x1b\\)?|[ -/]*[0-~])`)
	// visibleEscape matches color codes whose escape character was made visible by 'cat -v', less, syslog or a
	// Windows console.
	visibleEscape = compileHinted(`(?:\^\[|ESC|#033|[←␛\x{fffd}])(\[[\d;?]*[mKhl])`, "[")
	// bareColorCode matches color codes whose escape character was lost, and bareResetCode matches the code
	// that resets the color. A code that follows a literal \033 or \e is part of a command and must be kept.
	bareColorCode = lazyregexp.New(`(\\033|\\e|\\x1[bB])?\[(?:\d{1,3}(?:;\d{1,3})*)?m`)
	bareResetCode = lazyregexp.New(`(?:^|[^3ebB]|[^\\31][3ebB])\[0?0m`)
	// recorderBanner matches the lines that script(1) and PuTTY write around a recorded session.
	recorderBanner = compileHinted(`^(Script (started|done) on |(=~){5,}= PuTTY log )`, "Script ", "PuTTY")
)

const redirectRemedy = "redirect the output to a file (COMMAND | cat > FILE), and import that file"

// stripTerminalCodes replaces each line with the text that a terminal would have displayed.
func (r *reader) stripTerminalCodes() bool {
	hasReset := func(l Line) bool {
		return strings.Contains(l.Text, "0m") && strings.Contains(l.Text, "[0") && bareResetCode.MatchString(l.Text)
	}
	changed, escapesLost, session := false, slices.ContainsFunc(r.Lines, hasReset), r.anyLineMatches(recorderBanner)
	for i, l := range r.Lines {
		s := l.Text
		if visibleEscape.MatchString(s) {
			s = visibleEscape.ReplaceAllString(s, "\x1b$1")
		}
		s = strings.TrimSuffix(s, "^M")
		if strings.ContainsAny(s, "\x1b\b\a\x0e\x0f") || session && strings.Contains(s, "\r") {
			var ok bool
			if s, ok = emulateTerminalLine(s); !ok {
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

// emulateTerminalLine applies the control characters and escape sequences in s as a terminal would. It returns false if
// the cursor leaves the line.
func emulateTerminalLine(s string) (string, bool) {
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

// maxRowLength is longer than any line that someone would edit at a prompt.
const maxRowLength = 4096

// applyControl applies one control sequence to a row, and returns the new row and cursor position. It returns
// false if the sequence cannot be rendered within one row.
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
		return nil, 0, params == "" // clear(1) sends this without parameters
	case "h":
		return row, cursor, !slices.Contains([]string{"?47", "?1047", "?1049"}, params) // the alternate screen
	case "A", "B", "d", "f", "L", "M":
		return row, cursor, false
	}
	return row, cursor, true
}
