package shadow

import (
	"log/slog"
	"net/netip"
	"testing"

	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/daemon/machine"
)

// TestExamine checks that an unmet requirement is reported without blocking the configuration, and that a
// resource that is already running has no obstacles.
func TestExamine(t *testing.T) {
	e := Inspector{machine.NewInspector(machine.ResourceOptions{Self: "node1", Log: slog.New(slog.DiscardHandler)})}
	missing := state.ResourceConfig{
		ID: "ip:10.255.255.200",
		IP: &state.IPResource{
			Prefix:    netip.MustParsePrefix("10.255.255.200/24"),
			Interface: "nope0",
		},
	}
	if o := e.Inspector.Examine(t.Context(), missing); o == nil || !o.Sure {
		t.Fatalf("Examine on a real node = %+v, want a definite obstacle", o)
	}
	if o := e.Examine(t.Context(), missing); o == nil || o.Sure {
		t.Errorf("Examine on a shadow node = %+v, want an uncertain obstacle", o)
	}
	// The root file system is mounted, so it counts as running, although picket itself would reject the device
	// name.
	here := state.ResourceConfig{ID: "filesystem:/", Filesystem: &state.FilesystemResource{Mount: "/", Device: "/dev/nope", Type: "ext4"}}
	if o := e.Examine(t.Context(), here); o != nil {
		t.Errorf("a running resource has the obstacle %+v", o)
	}
}
