package script

import (
	"testing"

	"github.com/picket-ha/picket/consensus/state"
)

func TestLeast(t *testing.T) {
	t.Parallel()
	s := newFixture(t)
	for _, style := range []string{state.StyleLSB, state.StyleHeartbeat} {
		text := "### BEGIN INIT INFO\n# Provides: x\n# Default-Start: 2 3 4 5\n### END INIT INFO\n"
		if start, stop, err := s.installScript(style, text).Least(t.Context()); err != nil || start != DefaultTimeout || stop != DefaultTimeout {
			t.Errorf("%s: %v, %v", style, start, stop)
		}
	}
}
