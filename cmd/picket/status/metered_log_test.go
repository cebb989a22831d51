package status

import (
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/driver"
)

type logWithHistory struct{ driver.Log }

func (logWithHistory) SinceEarlierRounds(term uint64) time.Duration { return time.Duration(term) }

// TestMeteredLogKeepsRoundHistory checks that the wrapper does not hide the optional interface from the driver.
func TestMeteredLogKeepsRoundHistory(t *testing.T) {
	for log, want := range map[driver.Log]time.Duration{logWithHistory{}: 7, nil: 0} {
		if h, ok := driver.Log(MeteredLog{Log: log}).(driver.RoundHistory); !ok || h.SinceEarlierRounds(7) != want {
			t.Errorf("the wrapper of %T does not report %v", log, want)
		}
	}
}
