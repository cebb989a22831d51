package plaintext

import (
	"strings"

	"github.com/picket-ha/picket/internal/lazyregexp"
)

var (
	// conflictMarker matches the lines that begin a merge conflict, begin the common ancestor in the diff3 style,
	// and end the conflict. Git writes more than seven characters for nested conflicts, or if it is configured to.
	conflictMarker = lazyregexp.New(`^(<{7,}|\|{7,}|>{7,})(\s|$)`)
	// bannerEnd matches the end of a decorative line such as "<<<<<<<< cut here >>>>>>>>".
	bannerEnd = lazyregexp.New(`\s[<|>]{3,}$`)
)

// conflictSeparator is the line between the two sides of a merge conflict.
const conflictSeparator = "======="

// FindConflictMarker returns an error for the first line that a merge left in a file, or nil if there is none. One
// marker is enough, because a conflict may have been resolved only in part.
func FindConflictMarker(lines []string) *Error {
	separator := -1
	for i, line := range lines {
		s := strings.TrimSpace(line)
		switch {
		case s == conflictSeparator && separator < 0 && !isUnderline(lines, i):
			separator = i
		case s == "" || !strings.Contains("<|>", s[:1]) || !conflictMarker.MatchString(s) || bannerEnd.MatchString(s):
		case s[0] == '>' && i > 0 && strings.HasPrefix(lines[i-1], ">"): // The line is deeply quoted in an email.
		default:
			return conflictError(lines, i)
		}
	}
	if separator >= 0 {
		return conflictError(lines, separator)
	}
	return nil
}

// isUnderline reports whether the row of equals signs at index i may underline a heading. It cannot if it follows
// an indented line, or if it separates two versions of the same setting.
func isUnderline(lines []string, i int) bool {
	if i == 0 || i == len(lines)-1 {
		return true
	}
	above, below := strings.Fields(lines[i-1]), strings.Fields(lines[i+1])
	if len(above) == 0 || len(below) == 0 || strings.Contains("#!", above[0][:1]) {
		return true
	}
	return indentOf(lines[i-1]) <= indentOf(lines[i]) && (len(above) == 1 || above[0] != below[0])
}

func indentOf(line string) int { return len(line) - len(strings.TrimLeft(line, " \t")) }

func conflictError(lines []string, i int) *Error {
	return &Error{
		Line: i + 1, Col: indentOf(lines[i]) + 1,
		Text: "this line is a merge conflict marker, so the file contains two versions of the configuration",
		Fix:  "resolve the conflict: keep the lines that you want, and delete the others and the markers",
	}
}
