package process

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"testing"

	"github.com/picket-ha/picket/consensus/ids"
)

// TestRetain checks that Retain discards the state of removed resources, so that a long-running daemon does not
// leak memory, but keeps the state of those that may be running.
func TestRetain(t *testing.T) {
	sv := newTestSupervisor(t, Options{Dir: t.TempDir(), Space: fmt.Sprint("retain-", os.Getpid()), NoCgroup: true})
	for _, r := range []ids.Resource{"gone", "kept"} {
		if _, err := sv.Run(t.Context(), Job{Resource: r, Action: "status", Path: "/bin/true", Env: plainEnv}); err != nil {
			t.Fatal(err)
		}
	}
	if err := sv.RecordStarting("started", nil); err != nil {
		t.Fatal(err)
	}
	_, waited := sv.semaphoreFor(Job{Resource: "waits"})
	slot, returned := sv.semaphoreFor(Job{Resource: "hangs"})
	slot <- struct{}{}
	returned()

	sv.Retain(map[ids.Resource]bool{"kept": true})
	if got := slices.Sorted(maps.Keys(sv.states)); !slices.Equal(got, []ids.Resource{"hangs", "kept", "started", "waits"}) {
		t.Errorf("states after Retain = %v, want the retained resource and those still in use", got)
	}
	waited()
	<-slot
	sv.RecordStartFailed("started")
	if sv.Retain(nil); len(sv.states) != 0 {
		t.Errorf("afterwards: %v", sv.states)
	}
}
