package main

import (
	"regexp"
	"strings"
)

// roffEscaper are characters that roff obeys, or prints as others (groff_char(7)). A hyphen is a minus, so that what is
// copied from a page works.
var roffEscaper = strings.NewReplacer(`\`, `\e`, `-`, `\-`, `'`, `\(aq`, "`", `\(ga`, `^`, `\(ha`, `~`, `\(ti`, `"`, `\(dq`)

// escape is text within a line.
func escape(s string) string { return roffEscaper.Replace(s) }

// escapeLines is text of whole lines: none of them is a request.
func escapeLines(s string) string { return protectLineStarts(escape(s)) }

// protectLineStarts keeps lines that are escaped already from being requests.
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

// formatVerbatim shows lines as they are, moved to the right by as much as they have in common.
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

// removeRedundantParagraphs takes away paragraphs that begin where one begins anyhow.
func removeRedundantParagraphs(page string) string {
	return redundantParagraph.ReplaceAllString(page, "$1")
}
