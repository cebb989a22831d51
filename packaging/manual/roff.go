package main

import (
	"regexp"
	"strings"
)

// roffEscaper escapes the characters that roff interprets or prints as different glyphs (see groff_char(7)).
// Hyphens become minus signs, so that commands copied from a page work.
var roffEscaper = strings.NewReplacer(`\`, `\e`, `-`, `\-`, `'`, `\(aq`, "`", `\(ga`, `^`, `\(ha`, `~`, `\(ti`, `"`, `\(dq`)

// escape escapes text for use within a line.
func escape(s string) string { return roffEscaper.Replace(s) }

// escapeLines escapes whole lines of text, so that none is interpreted as a roff request.
func escapeLines(s string) string { return protectLineStarts(escape(s)) }

// protectLineStarts trims lines that are already escaped, and prevents them from being interpreted as roff
// requests.
func protectLineStarts(s string) string {
	all := strings.Split(s, "\n")
	for i, l := range all {
		if l = strings.TrimSpace(l); strings.HasPrefix(l, ".") || strings.HasPrefix(l, "'") {
			l = `\&` + l
		}
		all[i] = l
	}
	return strings.Join(all, "\n")
}

// formatVerbatim returns s as an indented block without filling, after removing the indentation that its lines
// have in common.
func formatVerbatim(s string) string {
	all := strings.Split(strings.Trim(s, "\n"), "\n")
	common := len(s)
	for _, l := range all {
		if l != "" {
			common = min(common, len(l)-len(strings.TrimLeft(l, " ")))
		}
	}
	for i, l := range all {
		if l = escape(l[min(common, len(l)):]); strings.HasPrefix(l, ".") || l == "" {
			l = `\&` + l
		}
		all[i] = l
	}
	return ".PP\n.RS 4\n.nf\n" + strings.Join(all, "\n") + "\n.fi\n.RE\n"
}

var redundantParagraph = regexp.MustCompile(`(\n\.S[HS] [^\n]*\n|\.PP\n)\.PP\n`)

// removeRedundantParagraphs removes each .PP request that directly follows a heading or another .PP.
func removeRedundantParagraphs(page string) string {
	return redundantParagraph.ReplaceAllString(page, "$1")
}
