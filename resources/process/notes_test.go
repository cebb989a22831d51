package process

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
)

// TestRetain: a daemon that lives for years keeps nothing of resources that are gone, and all of those that may run.
func TestRetain(t *testing.T) {
	h := host(t, Options{Dir: t.TempDir(), Space: fmt.Sprint("retain-", os.Getpid()), NoCgroup: true})
	for _, r := range []ids.Resource{"gone", "kept"} {
		if _, err := h.Run(t.Context(), Job{Resource: r, Action: "status", Path: "/bin/true", Env: plainEnv}); err != nil {
			t.Fatal(err)
		}
	}
	if err := h.Starting("started", nil); err != nil {
		t.Fatal(err)
	}
	_, waited := h.lane(Job{Resource: "waits"})
	lane, returned := h.lane(Job{Resource: "hangs"})
	lane <- struct{}{}
	returned()

	h.Retain(map[ids.Resource]bool{"kept": true})
	if got := slices.Sorted(maps.Keys(h.notes)); !slices.Equal(got, []ids.Resource{"hangs", "kept", "started", "waits"}) {
		t.Errorf("while they are in use: %v", got)
	}
	waited()
	<-lane
	h.NotStarted("started")
	if h.Retain(nil); len(h.notes) != 0 {
		t.Errorf("afterwards: %v", h.notes)
	}
}
