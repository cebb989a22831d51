//go:build integration

package nfsserver

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// TestManualPreparesServer runs the manual's commands below a temporary root, with the real nfsconf.
func TestManualPreparesServer(t *testing.T) {
	if _, err := os.Stat("/usr/sbin/nfsconf"); err != nil {
		t.Skipf("needs nfs-common: %v", err)
	}
	root := t.TempDir()
	check := func(script string, want Settings) {
		t.Helper()
		script = strings.NewReplacer(" /etc", " "+root+"/etc", "nfsconf ", "/usr/sbin/nfsconf --file "+root+"/etc/nfs.conf ", "systemctl ", ": ").Replace(script)
		if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", script, err, out)
		}
		if got := ReadSettings(t.Context(), root); got == nil || *got != want {
			t.Errorf("after %s\nthe settings are %+v, want %+v", script, got, want)
		}
	}
	check("mkdir /etc; echo '[general]' > /etc/nfs.conf", Settings{ClientDir: "/var/lib/nfs/nfsdcld", Version3: true})
	check("nfsconf --set nfsd scope ignored; cd "+root+"; mkdir -p var/lib; ln -s ../../mnt/state var/lib/nfs", Settings{ClientDir: "/mnt/state/nfsdcld", Version3: true})
	page, err := os.ReadFile("../../../../docs/how-to/shared-storage.md")
	if err != nil {
		t.Fatal(err)
	}
	commands := regexp.MustCompile(`(?s)## Prepare an NFS server.*?\n(\n    .*?)\n\n`).FindStringSubmatch(string(page))[1]
	check(strings.ReplaceAll(commands, "\n    ", "\n"), Settings{ClientDir: "/srv/nfs/clients", Scope: "nfs-demo"})
	check(`printf '[Service]\nExecStart=\nExecStart=/usr/sbin/rpc.nfsd\n' > /etc/systemd/system/nfs-server.service.d/z.conf`, Settings{ClientDir: "/srv/nfs/clients"})
}
