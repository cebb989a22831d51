package cli

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"golang.org/x/sys/unix"
)

// Marks stand around a part of a text and say what it means (critical, a warning, ...); paint makes colours of them.
// They are control characters: printable removes those from text that comes from outside, so only render functions can
// set marks.
const (
	markCritical = '\x01' + iota
	markWarning
	markHealthy
	markFaint
	markBold
	markEnd
	// markHang stands before the text of a line that fit may break; its further lines begin in that column.
	markHang
)

func critical(s string) string { return withMark(markCritical, s) }

func warning(s string) string { return withMark(markWarning, s) }

func healthy(s string) string { return withMark(markHealthy, s) }

func faint(s string) string { return withMark(markFaint, s) } // ages, and what else is read last

func bold(s string) string { return withMark(markBold, s) }

func withMark(m rune, s string) string {
	if s == "" {
		return ""
	}
	return string(m) + s + string(rune(markEnd))
}

func isMark(r rune) bool { return r >= markCritical && r <= markHang }

// displayWidth is how wide text is on a terminal.
func displayWidth(s string) int {
	n := utf8.RuneCountInString(s)
	for _, r := range s {
		if isMark(r) {
			n--
		}
	}
	return n
}

// palette has the SGR parameters (ECMA-48) for each mark.
type palette map[rune]string

var (
	// colors256 are of the 240 that no theme changes, and can be read on white as well as on black.
	colors256 = palette{markCritical: "1;38;5;196", markWarning: "38;5;130", markHealthy: "38;5;28", markFaint: "38;5;243", markBold: "1"}
	// consoleColors are for consoles with 8 colours on black.
	consoleColors = palette{markCritical: "1;31", markWarning: "33", markHealthy: "32", markBold: "1"}
)

// colorize replaces the marks by colours, or removes them where p is nil. Each colour ends with its line.
func colorize(s string, p palette) string {
	var b strings.Builder
	style, on := "", false
	end := func() {
		if on {
			b.WriteString("\x1b[0m")
		}
		on = false
	}
	for _, r := range s {
		switch {
		case r == markEnd:
			end()
			style = ""
			continue
		case isMark(r):
			end()
			style = p[r]
			continue
		case r == '\n':
			end()
		case r != ' ' && style != "" && !on:
			b.WriteString("\x1b[" + style + "m")
			on = true
		}
		b.WriteRune(r)
	}
	end()
	return b.String()
}

// colorModes are the values of --color.
var colorModes = []string{"auto", "always", "never"}

// colorFlag is --color.
type colorFlag string

// String is the flag's value.
func (c *colorFlag) String() string { return string(*c) }

// Type is for pflag's help.
func (c *colorFlag) Type() string { return "string" }

// Set takes one of colorModes.
func (c *colorFlag) Set(s string) error {
	if !slices.Contains(colorModes, s) {
		return fmt.Errorf("it is %s", strings.Join(colorModes, ", "))
	}
	*c = colorFlag(s)
	return nil
}

// selectPalette chooses the colours of the answer; nil for none. --color counts first, then NO_COLOR (no-color.org) and
// CLICOLOR_FORCE (bixense.com/clicolors), then the terminal.
func (r *runner) selectPalette() palette {
	term := r.getenv("TERM")
	force := r.getenv("CLICOLOR_FORCE")
	switch {
	case r.colorMode == "never":
		return nil
	case r.colorMode == "always":
	case r.getenv("NO_COLOR") != "":
		return nil
	case force != "" && force != "0":
	case !r.stdoutIsTerminal() || term == "" || term == "dumb":
		return nil
	}
	if term == "linux" || strings.HasPrefix(term, "vt") || strings.HasPrefix(term, "ansi") {
		return consoleColors
	}
	return colors256
}

func isTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	if !ok {
		return false
	}
	_, err := unix.IoctlGetTermios(int(f.Fd()), unix.TCGETS)
	return err == nil
}

// terminalSize is how many columns and rows a terminal has, 0 for what is none.
func terminalSize(stream any) (columns, rows int) {
	f, ok := stream.(*os.File)
	if !ok {
		return 0, 0
	}
	size, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ)
	if err != nil {
		return 0, 0
	}
	return int(size.Col), int(size.Row)
}

// outputWidth is how wide answers are: as COLUMNS says (POSIX, chapter 8.3), or else the terminal, within bounds.
func (r *runner) outputWidth() int {
	n, err := strconv.Atoi(r.getenv("COLUMNS"))
	if err != nil || n <= 0 {
		n, _ = terminalSize(r.stdout)
	}
	if n == 0 {
		return defaultWidth
	}
	return min(max(n, minWidth), maxWidth)
}
