package display

import (
	"testing"
	"time"
)

func TestDisplay(t *testing.T) {
	names := []string{"a", "b", "c", "d"}
	for _, c := range [][2]string{
		{Truncate("abc", 3), "abc"},
		{Truncate("aé", 2), "a..."},
		{Fit("abcdef", 5), "ab..."},
		{Printable("a\x1b[2J\u202e\xff\n\té"), "a?[2J??\n\té"},
		{Line(" a\r\n\tb\x00 "), "a b?"},
		{Duration(90 * time.Minute), "1h30m"},
		{Duration(time.Hour), "1h"},
		{Duration(70 * time.Second), "1m10s"},
		{Or(names[:1]), "a"},
		{AndMore(names, 3), "a, b, c and d"},
		{AndMore(names, 2), "a, b and 2 more"},
		{And(names), "a, b, c and d"},
	} {
		if c[0] != c[1] {
			t.Errorf("got %q, want %q", c[0], c[1])
		}
	}
}
