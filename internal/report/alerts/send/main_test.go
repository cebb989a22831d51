package send

import (
	"os"
	"testing"

	"github.com/picket-ha/picket/integration/tempdir"
	"github.com/picket-ha/picket/resources/process"
)

// TestMain lets the test binary act as the keeper process that tracks an alert program.
func TestMain(m *testing.M) {
	tempdir.UseShort()
	if process.IsKeeper(os.Args) {
		os.Exit(process.RunKeeper())
	}
	os.Exit(m.Run())
}
