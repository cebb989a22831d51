//go:build integration && slow

package libvirt

import (
	"testing"
	"time"
)

// TestFasterThanPrograms checks that picket fences a machine faster than the programs that fence agents run,
// against the same libvirtd.
func TestFasterThanPrograms(t *testing.T) {
	all := fenceMethods(t, false)
	if len(all) < 2 {
		t.Skip("needs virsh: apt-get install --no-install-recommends libvirt-clients")
	}
	best := map[string]time.Duration{}
	for range 3 { // alternate the methods, so that other load affects them equally
		for name, r := range all {
			start := time.Now()
			if err := r.off(); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			took := time.Since(start)
			if old, ok := best[name]; !ok || took < old {
				best[name] = took
			}
			if err := r.on(); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
		}
	}
	t.Log(best)
	for name, took := range best {
		if took < best["picket"] {
			t.Errorf("%s took %v, which is faster than picket at %v", name, took, best["picket"])
		}
	}
}
