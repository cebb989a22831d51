package send

import (
	"strings"
	"unicode/utf8"

	"github.com/picket-ha/picket/cmd/picket/alerts/compose"
)

// signatureSeparator begins the signature of a mail.
const signatureSeparator = "\n-- \n"

// truncationNotice ends a text that is too long for its receiver.
const truncationNotice = "... (truncated; run: picket alerts)"

// plainBody is a letter's text for those who know no signatures.
func plainBody(l compose.Notification) string {
	return strings.TrimSpace(strings.Replace(l.Body(), signatureSeparator, "\n", 1))
}

// truncate shortens a text until its characters cost no more than most, with the mark that says so. Receivers count what
// they get, so a character costs what it is escaped to.
func truncate(s string, limit int, suffix string, cost func(rune) int) string {
	sum, cut := 0, 0
	for at, r := range s {
		if sum <= limit-len(suffix) {
			cut = at
		}
		if sum += cost(r); sum > limit {
			return s[:cut] + suffix
		}
	}
	return s
}

// truncateBytes is fit for those who count bytes.
func truncateBytes(s string, limit int) string {
	return truncate(s, limit, truncationNotice, utf8.RuneLen)
}
