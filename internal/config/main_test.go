package config

import (
	"testing"

	"github.com/picket-ha/picket/fencing/agent"
)

func TestMain(m *testing.M) {
	agent.Dir = "/nonexistent" // An installed fence agent would add errors about its own parameters.
	m.Run()
}
