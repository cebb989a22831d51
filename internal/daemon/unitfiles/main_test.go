package unitfiles

import (
	"testing"

	"github.com/picket-ha/picket/integration/tempdir"
)

func TestMain(m *testing.M) {
	tempdir.UseShort()
	m.Run()
}
