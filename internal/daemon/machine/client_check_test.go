package machine

import (
	"net"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/state"
)

// TestProbeThatSaysNothingIsLocal checks that a probe of the node's own address, even a successful one, and a probe of
// a kind that this version lacks are not reported as results about the service.
func TestProbeThatSaysNothingIsLocal(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for _, kind := range []string{"tcp", "unknown"} {
		c := state.ClientCheck{Probe: *state.NewOther(kind, map[string]string{"tcp": l.Addr().String()}), Target: l.Addr().String(), Timeout: time.Minute}
		if got := NewInspector(ResourceOptions{}).ProbeService(t.Context(), core.ProbeService{Token: 7, Check: c}); got.Token != 7 || !got.Local || got.Err == "" {
			t.Errorf("%s: got %+v, want a local error", kind, got)
		}
	}
}
