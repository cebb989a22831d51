package cli

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/internal/display"
)

// These layouts format times for display, which is always in UTC.
const (
	utcSeconds = "2006-01-02T15:04:05Z"
	utcMillis  = "2006-01-02T15:04:05.000Z"
)

// defaultWidth is the line width, in columns, if the terminal's width is unknown. It matches a server's
// console. minWidth and maxWidth limit a known width, because very long lines are hard to read.
const defaultWidth, minWidth, maxWidth = 80, 40, 200

// sanitizeLines is like sanitize, but first converts CRLF line endings to newlines.
func sanitizeLines(s string) string { return display.Printable(strings.ReplaceAll(s, "\r\n", "\n")) }

// formatAge formats a duration in about four columns, such as 0.4s, 12s, 3m, 5h or 12d. A negative duration is
// unknown and yields "?".
func formatAge(d time.Duration) string {
	switch {
	case d < 0:
		return "?"
	case d < 10*time.Second:
		return fmt.Sprintf("%.1fs", d.Seconds())
	case d < time.Minute:
		return fmt.Sprintf("%ds", int(d.Seconds()))
	case d < time.Hour:
		return fmt.Sprintf("%dm", int(d.Minutes()))
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh", int(d.Hours()))
	}
	return fmt.Sprintf("%dd", int(d.Hours())/24)
}

// formatAgeMS formats an age that is given in milliseconds. A negative age yields "never".
func formatAgeMS(ms int64) string {
	if ms < 0 {
		return "never"
	}
	return formatAge(time.Duration(ms) * time.Millisecond)
}

// formatSince formats the time from t until now, or returns "-" if t is zero. If clock skew puts t in the
// future, the result is "0.0s".
func formatSince(t, now time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return formatAge(max(now.Sub(t), 0))
}

// orDash returns s as a sanitized line, or "-" if that is empty.
func orDash(s string) string {
	if s = display.Line(s); s == "" {
		return "-"
	}
	return s
}

// bracketReasonCode returns a reason code in square brackets, or "" if c is empty.
func bracketReasonCode(c string) string {
	if c == "" {
		return ""
	}
	return "[" + display.Line(c) + "]"
}

// hangingLine returns a line with a hanging indent: fitToWidth wraps text and aligns its continuation lines
// after head.
func hangingLine(head, text string) string { return head + string(rune(markHang)) + text + "\n" }

// writeLabeled writes a hanging line that begins with label in a column of fixed width.
func writeLabeled(b *strings.Builder, label, text string) {
	b.WriteString(hangingLine(fmt.Sprintf("%-9s", label), text))
}

// minTextWidth is the number of columns that wrapped text needs next to its head. With fewer, the text starts
// on the next line with a small indent.
const minTextWidth = 20

// fitToWidth wraps the hanging lines in text to n columns, and leaves the other lines unchanged.
func fitToWidth(text string, n int) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		head, rest, hangs := strings.Cut(line, string(rune(markHang)))
		if !hangs {
			b.WriteString(line)
			continue
		}
		indent := displayWidth(head)
		if rest = strings.TrimSpace(rest); n-indent < minTextWidth && indent+displayWidth(rest) > n {
			if head = strings.TrimRight(head, " "); head != "" {
				b.WriteString(head + "\n")
			}
			head, indent = "    ", 4
		}
		for _, l := range wrap(rest, n-indent) {
			b.WriteString(strings.TrimRight(head+l, " ") + "\n")
			head = strings.Repeat(" ", indent)
		}
	}
	return b.String()
}

// wrap breaks text into lines of at most n columns. It does not break a word that is longer than that, or a
// picket command that fits on one line.
func wrap(text string, n int) []string {
	var lines []string
	line := ""
	for _, w := range mergeCommandWords(strings.Fields(text), n) {
		switch {
		case line == "":
			line = w
		case displayWidth(line)+1+displayWidth(w) <= n:
			line += " " + w
		default:
			lines = append(lines, line)
			line = w
		}
	}
	if line != "" || len(lines) == 0 {
		lines = append(lines, line)
	}
	return lines
}

// maxCommandWords is the maximum number of words of a command that wrap keeps on one line.
const maxCommandWords = 8

// commandNames lists the subcommands that distinguish a command in a text, such as "picket status", from a
// sentence about picket.
var commandNames = []string{"alerts", "apply", "config", "doctor", "events", "explain", "fence", "group", "join", "node", "postgresql",
	"reload", "shadow", "simulate", "status", "token", "upgrade", "wait", "web", "why", "witness"}

// mergeCommandWords merges the words of each picket command into one element, so that the user can copy the command
// from a single line. A command extends from "picket" to the end of its clause, and is merged only if it fits
// in n columns.
func mergeCommandWords(words []string, n int) []string {
	var out []string
	for i := 0; i < len(words); i++ {
		w, end := words[i], i
		if strings.TrimLeft(w, "(") == "picket" && i+1 < len(words) &&
			slices.Contains(commandNames, strings.TrimRight(words[i+1], ",;:.)")) {
			for end+1 < len(words) && end-i+1 < maxCommandWords && !strings.ContainsAny(words[end][len(words[end])-1:], ",;:.)") {
				end++
			}
		}
		if all := strings.Join(words[i:end+1], " "); end > i && displayWidth(all) <= n {
			w, i = all, end
		}
		out = append(out, w)
	}
	return out
}

// writeTable writes rows under headings. Each column is as wide as its widest cell, and columns are two spaces
// apart. The last column is a hanging line, so that it can be wrapped.
func writeTable(b *strings.Builder, headings []string, rows [][]string) {
	rows = append([][]string{headings}, rows...)
	last := len(headings) - 1
	w := make([]int, last)
	for _, r := range rows {
		for i := range w {
			w[i] = max(w[i], displayWidth(r[i]))
		}
	}
	for _, r := range rows {
		line := ""
		for i := range w {
			line += r[i] + strings.Repeat(" ", w[i]-displayWidth(r[i])+2)
		}
		b.WriteString(hangingLine(line, r[last]))
	}
}
