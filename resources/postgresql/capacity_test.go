package postgresql

import (
	"strings"
	"testing"
	"time"
)

// TestShortage takes one sample per second, in which x means that the shortage is present.
func TestShortage(t *testing.T) {
	lasting := strings.Repeat("x", 16)
	for samples, want := range map[string]bool{
		lasting[1:]:                         false,
		lasting:                             true,
		lasting + "....":                    true,
		lasting + ".....x":                  false,
		lasting[1:] + "....." + lasting[1:]: false,
		strings.Repeat("..x", 100):          false,
		strings.Repeat("xxx.", 10):          true,
	} {
		var s shortage
		for i, c := range samples {
			s = s.update(c == 'x', time.Unix(int64(i), 0))
		}
		if s.isLasting != want {
			t.Errorf("%s: lasting is %t", samples, s.isLasting)
		}
	}
	if (shortage{}).update(true, time.Unix(0, 0)).update(true, time.Unix(60, 0)).isLasting {
		t.Error("two samples a minute apart count as a lasting shortage")
	}
}
