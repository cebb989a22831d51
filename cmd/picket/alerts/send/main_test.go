package send

import (
	"os"
	"testing"

	"github.com/picket-ha/picket/integration/tempdir"
	"github.com/picket-ha/picket/resources/process"
)

// TestMain: a program is kept together by this very binary.
func TestMain(m *testing.M) {
	tempdir.UseShort()
	if process.IsKeeper(os.Args) {
		os.Exit(process.RunKeeper())
	}
	os.Exit(m.Run())
}
