package send

import (
	"strings"
	"unicode/utf8"

	"github.com/picket-ha/picket/cmd/picket/alerts/compose"
)

// signatureMark begins the signature of a mail.
const signatureMark = "\n-- \n"

// goesOn ends a text that is too long for its receiver.
const goesOn = "... (truncated; run: picket alerts)"

// bodyOf is a letter's text for those who know no signatures.
func bodyOf(l compose.Notification) string {
	return strings.TrimSpace(strings.Replace(l.Body(), signatureMark, "\n", 1))
}

// fit shortens a text until its characters cost no more than most, with the mark that says so. Receivers count what
// they get, so a character costs what it is escaped to.
func fit(s string, most int, mark string, cost func(rune) int) string {
	sum, cut := 0, 0
	for at, r := range s {
		if sum <= most-len(mark) {
			cut = at
		}
		if sum += cost(r); sum > most {
			return s[:cut] + mark
		}
	}
	return s
}

// fitBytes is fit for those who count bytes.
func fitBytes(s string, most int) string { return fit(s, most, goesOn, utf8.RuneLen) }
