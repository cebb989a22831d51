package state_test

import (
	"flag"
	"runtime/debug"
	"testing"

	"github.com/picket-ha/picket/integration/tier"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(800) // The tests keep little memory and allocate much.
	if checks := flag.Lookup("rapid.checks").Value; !tier.Slow && checks.String() == "100" {
		_ = checks.Set("20") // The command line is parsed later and overrides this.
	}
	m.Run()
}
