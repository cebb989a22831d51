package inputsize

import (
	"fmt"
	"strconv"
	"strings"
)

// text generates an input when it is needed.
type text func() string

// join concatenates strings and texts.
func join(parts ...any) text {
	return func() string {
		var b strings.Builder
		for _, p := range parts {
			if t, ok := p.(text); ok {
				p = t()
			}
			b.WriteString(p.(string))
		}
		return b.String()
	}
}

// repeat returns n copies of the parts.
func repeat(n int, parts ...any) text {
	return func() string { return strings.Repeat(join(parts...)(), n) }
}

// each concatenates part(i) for i from 0 to n-1.
func each(n int, part func(i int) string) text {
	return func() string {
		var b strings.Builder
		for i := range n {
			b.WriteString(part(i))
		}
		return b.String()
	}
}

// numbered is like repeat, but replaces <i> with the number of the copy, <j> with the next number, and <ip> with an
// address. It removes one level of brackets from <<i>>, which thus refers to an enclosing call.
func numbered(n int, parts ...any) text {
	return func() string {
		pattern := strings.ReplaceAll(join(parts...)(), "<<i>>", "\x00")
		return each(n, func(i int) string {
			s := strings.ReplaceAll(strings.ReplaceAll(pattern, "<i>", strconv.Itoa(i)), "<j>", strconv.Itoa(i+1))
			if strings.Contains(s, "<ip>") {
				s = strings.ReplaceAll(s, "<ip>", fmt.Sprintf("10.%d.%d.%d", i/62500, i/250%250, i%250+1))
			}
			return strings.ReplaceAll(s, "\x00", "<i>")
		})()
	}
}

// staircase returns n copies of line, each indented by one more space.
func staircase(n int, line string) text {
	return each(n, func(i int) string { return strings.Repeat(" ", i) + line })
}
