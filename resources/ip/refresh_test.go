package ip

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// TestRefreshesAreSpread checks that a thousand addresses that started together are refreshed at an even rate, and that none
// waits longer than the interval.
func TestRefreshesAreSpread(t *testing.T) {
	const addresses, seconds = 1000, 60
	random, perSecond := rand.New(rand.NewPCG(1, 2)), make([]int, seconds)
	for range addresses {
		for at, afterBurst := time.Duration(0), true; ; afterBurst = false {
			delay := refreshDelay(DefaultRefresh, addresses, afterBurst, random.Float64())
			if delay <= 0 || delay > DefaultRefresh {
				t.Fatalf("the delay is %v, want at most %v", delay, DefaultRefresh)
			}
			if at += delay; at >= seconds*time.Second {
				break
			}
			perSecond[at/time.Second]++
		}
	}
	if peak, even := slices.Max(perSecond), addresses/int(DefaultRefresh.Seconds()); peak > 2*even {
		t.Errorf("%d refreshes fall into one second, want about %d", peak, even)
	}
	if got := refreshDelay(DefaultRefresh, spreadThreshold-1, true, 0.5); got != DefaultRefresh {
		t.Errorf("with few addresses the delay is %v, want exactly %v", got, DefaultRefresh)
	}
}
