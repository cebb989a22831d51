// Package words tracks which words of a configuration line an importer has used, so that it can report the others.
package words

// List holds the words of a line and records which of them have been used. Every word starts out unused.
type List struct {
	words []string
	used  []bool
}

// New returns a list of unused words.
func New(words []string) *List { return &List{words: words, used: make([]bool, len(words))} }

// Len returns the number of words.
func (l *List) Len() int { return len(l.words) }

// Peek returns word i without using it, or "" if there is no such word.
func (l *List) Peek(i int) string {
	if i < 0 || i >= len(l.words) {
		return ""
	}
	return l.words[i]
}

// Take is like Peek, and records that the caller has translated or reported the word.
func (l *List) Take(i int) string {
	if i >= 0 && i < len(l.words) {
		l.used[i] = true
	}
	return l.Peek(i)
}

// TakeFrom takes word i and all later words.
func (l *List) TakeFrom(i int) []string {
	i = min(i, len(l.words))
	for k := i; k < len(l.words); k++ {
		l.used[k] = true
	}
	return l.words[i:]
}

// IsTaken reports whether word i has been taken.
func (l *List) IsTaken(i int) bool { return i < len(l.used) && l.used[i] }

// Unused returns the words that have not been taken.
func (l *List) Unused() (out []string) {
	for i, w := range l.words {
		if !l.used[i] {
			out = append(out, w)
		}
	}
	return out
}
