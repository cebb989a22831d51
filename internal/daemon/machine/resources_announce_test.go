package machine

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/resources"
)

type recordingAnnouncer struct {
	resources.Resource
	announced []string
}

func (a *recordingAnnouncer) AnnounceOn(iface string) { a.announced = append(a.announced, iface) }

// TestAnnounceDoesNotWaitForKernel checks that a link that comes up cannot stall the event loop while something holds the
// kernel's network configuration lock. synctest fails the test if Announce blocks.
func TestAnnounceDoesNotWaitForKernel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		address, unlocked := &recordingAnnouncer{}, make(chan struct{})
		r := &Resources{
			instances:   map[ids.Resource]*instance{"ip:192.0.2.1": {resource: address}},
			primaryName: func(string) string { <-unlocked; return "eth0" },
		}
		for range 3 {
			r.Announce("enp1s0")
		}
		close(unlocked)
		synctest.Wait()
		r.Announce("enp1s0")
		synctest.Wait()
		if want := []string{"eth0", "eth0"}; !slices.Equal(address.announced, want) {
			t.Errorf("announced on %q, want %q: once for the calls that waited, and once for the later call", address.announced, want)
		}
	})
}
