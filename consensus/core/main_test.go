package core

import (
	"runtime/debug"
	"testing"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(800) // The tests allocate heavily but retain little memory.
	m.Run()
}
