package replica

import (
	"math/bits"

	"github.com/picket-ha/picket/consensus/state"
)

func (s nodeSet) count() int { return bits.OnesCount8(uint8(s)) }

// mustBlock reports whether the owner waits for too few nodes of the set.
func (m *model) mustBlock(w world) bool {
	return state.BlocksWrites((w.awaited & w.log.inSync &^ w.stalled).count(), w.log.required)
}

// stallStep yields the world in which standby i stalls and stays in the set, or has recovered.
func (m *model) stallStep(w world, i int) {
	switch {
	case w.stalled.has(i):
		w.stalled = w.stalled.without(i)
		m.emit(w, "the owner counts %[1]s again", i)
	case m.Stalls && w.log.inSync.has(i):
		w.stalled = w.stalled.with(i)
		if w.blocked = m.mustBlock(w); w.blocked && !m.enforces(AwaitStalled) {
			w.awaited = w.awaited.without(i)
		}
		m.emit(w, "%[1]s stalls, and stays in the set", i)
	}
}

// wantedStandbys returns the number of standbys that the configuration asks for.
func (c *Config) wantedStandbys() int {
	if c.DefaultStandby {
		return 1
	}
	return c.MinStandbys
}

// updatePromise keeps the checker's account of the standbys that a write must have, after operation o.
func (m *model) updatePromise(w *world, o op) {
	if o == opAccept && m.DefaultStandby {
		w.promised = 0
	}
	w.promised = max(w.promised, int8(min(w.log.inSync.count()-1, m.wantedStandbys())))
	if w.log.required > int(w.promised) {
		w.violation = NeedlessBlock
	}
}
