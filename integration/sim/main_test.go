package sim

import (
	"runtime/debug"
	"testing"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(1600) // A world allocates much but retains little.
	m.Run()
}
