package cli

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"golang.org/x/term"
)

// Marks enclose part of a text and give its meaning, such as critical or warning, and colorize converts them to
// colors. Marks are control characters. Because sanitize replaces control characters in external text, only the
// render functions can set marks.
const (
	markCritical = '\x01' + iota
	markWarning
	markHealthy
	markFaint
	markBold
	markEnd
	// markHang precedes the part of a line that fitToWidth may wrap. Continuation lines are indented to its
	// column.
	markHang
)

func markAsCritical(s string) string { return withColorMark(markCritical, s) }

func markAsWarning(s string) string { return withColorMark(markWarning, s) }

func markAsHealthy(s string) string { return withColorMark(markHealthy, s) }

func faint(s string) string { return withColorMark(markFaint, s) } // for ages and other minor details

func bold(s string) string { return withColorMark(markBold, s) }

func withColorMark(m rune, s string) string {
	if s == "" {
		return ""
	}
	return string(m) + s + string(rune(markEnd))
}

func isFormattingMark(r rune) bool { return r >= markCritical && r <= markHang }

// displayWidth returns the number of terminal columns that s occupies, not counting marks.
func displayWidth(s string) int {
	n := utf8.RuneCountInString(s)
	for _, r := range s {
		if isFormattingMark(r) {
			n--
		}
	}
	return n
}

// palette maps each mark to its SGR parameters (ECMA-48).
type palette map[rune]string

var (
	// colors256 uses only the 240 colors that terminal themes do not change. They are readable on both white
	// and black backgrounds.
	colors256 = palette{markCritical: "1;38;5;196", markWarning: "38;5;130", markHealthy: "38;5;28", markFaint: "38;5;243", markBold: "1"}
	// consoleColors is for consoles that have 8 colors and a black background.
	consoleColors = palette{markCritical: "1;31", markWarning: "33", markHealthy: "32", markBold: "1"}
)

// colorize replaces the marks in s with the colors of p, or removes them if p is nil. It resets the color at
// the end of each line.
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
		case isFormattingMark(r):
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

// colorModes lists the values of --color.
var colorModes = []string{"auto", "always", "never"}

// colorFlag is the value of the --color flag. It implements pflag.Value.
type colorFlag string

// String returns the current value.
func (c *colorFlag) String() string { return string(*c) }

// Type returns the type name for pflag's help.
func (c *colorFlag) Type() string { return "string" }

// Set sets the value, which must be one of colorModes.
func (c *colorFlag) Set(s string) error {
	if !slices.Contains(colorModes, s) {
		return fmt.Errorf("must be one of %s", strings.Join(colorModes, ", "))
	}
	*c = colorFlag(s)
	return nil
}

// selectPalette returns the palette for stdout, or nil for no colors. In order of precedence, it considers
// --color, NO_COLOR (no-color.org), CLICOLOR_FORCE (bixense.com/clicolors) and the terminal.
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
	return ok && term.IsTerminal(int(f.Fd()))
}

// terminalSize returns the number of columns and rows of a terminal, or zeros if stream is not a terminal.
func terminalSize(stream any) (columns, rows int) {
	if f, ok := stream.(*os.File); ok {
		columns, rows, _ = term.GetSize(int(f.Fd()))
	}
	return columns, rows
}

// outputWidth returns the width to which results are wrapped. It uses COLUMNS (POSIX, section 8.3) or else the
// terminal's width, clamped between minWidth and maxWidth. If neither is available, it returns defaultWidth.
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
