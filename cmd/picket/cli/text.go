package cli

import (
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

// How times are shown, always in UTC.
const (
	utcSeconds = "2006-01-02T15:04:05Z"
	utcMillis  = "2006-01-02T15:04:05.000Z"
)

// defaultWidth is the widest line where there is no terminal to ask, in columns: a console at 3 a.m. has 80. Lines that are
// longer than maxWidth are hard to follow.
const defaultWidth, minWidth, maxWidth = 80, 40, 200

// sanitize replaces what a terminal might obey; newlines stay.
func sanitize(s string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' && r != '\n' && r != '\t' || r >= 0x7f && r < 0xa0 || r == utf8.RuneError || r == 0x2028 || r == 0x2029 || r == 0x202e {
			return '?'
		}
		return r
	}, s)
}

func sanitizeLines(s string) string { return sanitize(strings.ReplaceAll(s, "\r\n", "\n")) }

// sanitizeLine is printable on one line.
func sanitizeLine(s string) string { return strings.Join(strings.Fields(sanitize(s)), " ") }

// formatAge renders a duration in at most four columns: 0.4s 12s 3m 5h 12d. Negative is unknown.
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

// formatAgeMS renders an age in milliseconds; -1 is never.
func formatAgeMS(ms int64) string {
	if ms < 0 {
		return "never"
	}
	return formatAge(time.Duration(ms) * time.Millisecond)
}

// formatSince renders how long ago t was, "-" for the zero time. A t in the future (clocks differ) is 0.0s.
func formatSince(t, now time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return formatAge(max(now.Sub(t), 0))
}

func orDash(s string) string {
	if s = sanitizeLine(s); s == "" {
		return "-"
	}
	return s
}

func formatCode(c string) string {
	if c == "" {
		return ""
	}
	return "[" + sanitizeLine(c) + "]"
}

// hangingLine is a line whose text fit breaks to the width of the terminal.
func hangingLine(head, text string) string { return head + string(rune(markHang)) + text + "\n" }

// writeLabeled writes "label    text".
func writeLabeled(b *strings.Builder, label, text string) {
	b.WriteString(hangingLine(fmt.Sprintf("%-9s", label), text))
}

// minTextWidth is how many columns a text needs beside its head. With less it goes on below that, a little indented.
const minTextWidth = 20

// fitToWidth breaks the hanging lines of a text to n columns.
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

// wrap breaks text into lines of at most n columns. Longer words and commands are not broken.
func wrap(text string, n int) []string {
	var lines []string
	line := ""
	for _, w := range joinCommands(strings.Fields(text), n) {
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

// maxCommandWords is how many words a command may have that stays on one line.
const maxCommandWords = 8

// commandNames tell a command in a text ("picket status") from a sentence about picket.
var commandNames = []string{"alerts", "apply", "config", "doctor", "events", "explain", "fence", "group", "join", "node", "reload",
	"shadow", "simulate", "status", "token", "web", "why", "witness"}

// joinCommands keeps the words of a command together, so that it can be copied from one line: from "picket" to the end
// of the clause, if that fits into n columns.
func joinCommands(words []string, n int) []string {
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

// writeTable renders rows under heads; columns are as wide as their widest cell, two blanks apart, and the last one hangs.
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
