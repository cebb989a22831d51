package launcher

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"
)

// TestCopyOutput checks that ordinary output is not delayed, and that a long stream of short writes is read slowly but completely.
func TestCopyOutput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			pipe        io.Reader
			size        int
			least, most time.Duration
		}{
			{strings.NewReader(strings.Repeat("x", 1<<20)), 1 << 20, 0, 0},
			{strings.NewReader(strings.Repeat("x", 8<<20)), 8 << 20, 0, time.Second},
			{iotest.OneByteReader(strings.NewReader(strings.Repeat("x", 2000))), 2000, 15 * time.Second, time.Minute},
		} {
			var got strings.Builder
			began := time.Now()
			CopyOutput(&got, c.pipe)
			if took := time.Since(began); got.Len() != c.size || took < c.least || took > c.most {
				t.Errorf("copied %d of %d bytes in %v", got.Len(), c.size, took)
			}
		}
	})
}
