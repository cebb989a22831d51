package plan_test

import (
	"runtime/debug"
	"testing"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(800) // The tests keep little memory and allocate much.
	m.Run()
}
