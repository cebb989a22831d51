package reason

import "strings"

// CutHeading splits a sentence for layout at its first colon outside parentheses. Its results are those of [strings.Cut].
func CutHeading(sentence string) (heading, rest string, found bool) {
	depth := 0
	for i, c := range sentence {
		switch {
		case c == '(':
			depth++
		case c == ')' && depth > 0:
			depth--
		case depth == 0 && strings.HasPrefix(sentence[i:], ": "):
			return sentence[:i], sentence[i+len(": "):], true
		}
	}
	return sentence, "", false
}
