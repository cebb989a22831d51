package plaintext

import (
	"fmt"
	"strings"
	"unicode"
)

// typographic lists the characters that word processors, web pages and input methods substitute for ASCII. The
// ascii field is empty for an invisible character.
var typographic = map[rune]struct{ ascii, name string }{
	'\u00a0': {" ", "a no-break space"}, '\u202f': {" ", "a narrow no-break space"}, '\u2007': {" ", "a figure space"},
	'\u3000': {" ", "an ideographic space"},
	'\u00ad': {"", "a soft hyphen"}, '\u200b': {"", "a zero-width space"}, '\u200c': {"", "a zero-width non-joiner"},
	'\u200d': {"", "a zero-width joiner"}, '\u2060': {"", "a word joiner"}, '\ufeff': {"", "a byte-order mark"},
	'\u200e': {"", "a left-to-right mark"}, '\u200f': {"", "a right-to-left mark"},
	'\u2018': {"'", "a typographic quote"}, '\u2019': {"'", "a typographic quote"}, '\u201a': {"'", "a typographic quote"},
	'\u201b': {"'", "a typographic quote"}, '\u2032': {"'", "a prime"},
	'\u201c': {`"`, "a typographic quote"}, '\u201d': {`"`, "a typographic quote"}, '\u201e': {`"`, "a typographic quote"},
	'\u201f': {`"`, "a typographic quote"}, '\u00ab': {`"`, "a typographic quote"}, '\u00bb': {`"`, "a typographic quote"},
	'\u2033': {`"`, "a double prime"},
	'\u2010': {"-", "a typographic hyphen"}, '\u2011': {"-", "a no-break hyphen"}, '\u2012': {"-", "a figure dash"},
	'\u2212': {"-", "a minus sign"}, '\u2013': {"-", "an en dash"},
	'\u2014': {"--", "an em dash"}, // Word processors turn two hyphens into an em dash.
	'\u2026': {"...", "an ellipsis"}, '\u2215': {"/", "a division slash"}, '\u2044': {"/", "a fraction slash"},
	'\u2236': {":", "a ratio sign"}, '\u3001': {",", "an ideographic comma"}, '\u3002': {".", "an ideographic full stop"},
}

// ASCIIEquivalent returns the ASCII text that the typographic character r stands for, which is empty if r is
// invisible. It also returns a name for use in messages, such as "a no-break space (U+00A0)". ok is false if r
// is not a substitute for ASCII.
func ASCIIEquivalent(r rune) (ascii, name string, ok bool) {
	if ascii, name, ok = lookUpTypographic(r); ok {
		name = fmt.Sprintf("%s (U+%04X)", name, r)
	}
	return ascii, name, ok
}

// lookUpTypographic is like ASCIIEquivalent, but the name lacks the code point.
func lookUpTypographic(r rune) (ascii, name string, ok bool) {
	if r <= unicode.MaxASCII {
		return "", "", false
	}
	switch m, known := typographic[r]; {
	case known:
		return m.ascii, m.name, true
	case r >= '\uff01' && r <= '\uff5e':
		return string(r - '\uff01' + '!'), "a full-width character", true
	case r > unicode.MaxLatin1 && unicode.Is(unicode.Zs, r):
		return " ", "a typographic space", true
	}
	return "", "", false
}

// ReplaceTypography returns s with each typographic character replaced by its ASCIIEquivalent. It leaves all
// other characters unchanged.
func ReplaceTypography(s string) string {
	if strings.IndexFunc(s, func(r rune) bool { return r > unicode.MaxASCII }) < 0 {
		return s
	}
	var b strings.Builder
	b.Grow(len(s))
	for _, r := range s {
		if ascii, _, ok := lookUpTypographic(r); ok {
			b.WriteString(ascii)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}
