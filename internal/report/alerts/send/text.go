package send

import (
	"strings"
	"unicode/utf8"

	"github.com/picket-ha/picket/internal/report/alerts/compose"
)

// signatureSeparator starts the signature of a mail.
const signatureSeparator = "\n-- \n"

// truncationNotice ends a text that was too long for its receiver.
const truncationNotice = "... (truncated; run: picket alerts)"

// bodyWithoutSeparator returns a notification's body without the signature separator, for receivers other than mail.
func bodyWithoutSeparator(l compose.Notification) string {
	return strings.TrimSpace(strings.Replace(l.Body(), signatureSeparator, "\n", 1))
}

// truncate returns s if the total cost of its characters is at most limit, and otherwise a prefix of s followed
// by suffix that stays within the limit. Receivers count the escaped text, so cost returns the size of a
// character after escaping.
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

// truncateBytes truncates s to at most limit bytes, including truncationNotice.
func truncateBytes(s string, limit int) string {
	return truncate(s, limit, truncationNotice, utf8.RuneLen)
}
