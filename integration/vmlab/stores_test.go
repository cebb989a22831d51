//go:build vm

package vmlab

import (
	"cmp"
	"context"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/picket-ha/picket/integration/vmlab/proto"
)

// TestStores runs the tests of ./stores inside the sandbox of picket.service, in a machine that acts as its own
// file server and storage system. PICKET_VM_STORES is a pattern that selects among those tests.
func TestStores(t *testing.T) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Minute)
	defer cancel()
	if fixtures.err != nil || fixtures.fileServerErr != nil {
		t.Skip(cmp.Or(fixtures.err, fixtures.fileServerErr))
	}
	program := filepath.Join(t.TempDir(), "stores.test")
	buildGuestTests(t, program, "vm", "./stores")
	unit, err := os.ReadFile("../../packaging/picket.service")
	_, limits, ok := strings.Cut(string(unit), "Environment=PICKET_CONFINED=1\n")
	if !ok {
		t.Fatalf("found no sandbox settings after PICKET_CONFINED=1 in picket.service: %v", err)
	}
	limits, _, _ = strings.Cut(limits, "\n[")
	l := startLabWith(t, ctx, func(o *Options) {
		o.VIP = netip.Addr{}
		o.Names, o.Distro, o.Spare = []string{"node1"}, &fixtures.fileServer, true
		o.Picket = program // The test binary replaces picket, because no daemon runs here.
		o.Modules = []string{"nfsd", "nfsv3", "nfsv4", "cifs", "nls_utf8", "cmac", "gcm", "ccm", "ctr", "ecb", "ghash_generic", "sha512_generic",
			"sd_mod", "configfs", "target_core_file", "target_core_iblock", "tcm_loop", "dm_multipath", "dm_round_robin"}
	})
	m := l.Machines[0]
	writeGuestFile(t, ctx, m, "/run/systemd/system/stores.service", `[Unit]
Wants=dbus.socket
After=dbus.socket
[Service]
Type=oneshot
StandardOutput=file:/run/stores
Environment=PICKET_OWN_FILER=1
ExecStart=/usr/bin/picket -test.v -test.timeout=15m -test.run=`+os.Getenv("PICKET_VM_STORES")+"\n"+limits, 0o644)
	a, err := m.Do(ctx, proto.Request{
		Argv:      []string{"sh", "-c", "systemctl start stores; exit=$?; cat /run/stores; exit $exit"},
		TimeoutMS: (16 * time.Minute).Milliseconds(),
	})
	t.Logf("%s%s", a.Out, a.Err)
	if out := string(a.Out); err != nil || a.Exit != 0 || !strings.Contains(out, "--- PASS") || strings.Contains(out, "--- SKIP") {
		t.Fatalf("exit %d: %v", a.Exit, err)
	}
}
