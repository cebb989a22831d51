package linkmon

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestDetectManager checks that the manager of an interface is identified from its state files.
func TestDetectManager(t *testing.T) {
	const links = "run/systemd/netif/links/3"
	const file = "etc/systemd/network/10-eth0.network"
	const state = "# This is private data. Do not parse.\nADMIN_STATE=configured\nNETWORK_FILE=/" + file + "\nDNS=\n"
	for _, c := range []struct {
		name   string
		files  map[string]string
		want   Manager
		remedy string // expected substring
	}{
		{name: "nobody", want: Manager{}, remedy: "ip monitor address"},
		{name: "networkd leaves it alone", files: map[string]string{links: "ADMIN_STATE=unmanaged\n"}},
		{
			name:   "networkd",
			files:  map[string]string{links: state, file: "[Match]\nName=eth0\n[Network]\nAddress=10.0.0.1/24\n"},
			want:   Manager{Program: Networkd, File: "/" + file},
			remedy: "to /etc/systemd/network/10-eth0.network.d/keep.conf (create the directory first), then run: networkctl reload",
		},
		{
			name:  "networkd keeps them",
			files: map[string]string{links: state, file: "[Network]\nKeepConfiguration = static\n"},
			want:  Manager{Program: Networkd, File: "/" + file, Keeps: true, OnlyStatic: true},
		},
		{
			name:  "in another section",
			files: map[string]string{links: state, file: "[Network]\n[DHCPv4]\nKeepConfiguration=static\n"},
			want:  Manager{Program: Networkd, File: "/" + file},
		},
		{
			name:  "what DHCP gave only",
			files: map[string]string{links: state, file: "[Network]\nKeepConfiguration=dhcp-on-stop\n"},
			want:  Manager{Program: Networkd, File: "/" + file},
		},
		{
			name:  "by a drop-in",
			files: map[string]string{links: state, file + ".d/keep.conf": "[Network]\nKeepConfiguration=yes\n"},
			want:  Manager{Program: Networkd, File: "/" + file, Keeps: true},
		},
		{
			name: "the last drop-in counts, and the administrator's before the package's of that name",
			files: map[string]string{
				links: state, file: "[Network]\n",
				"etc/systemd/network/10-eth0.network.d/b.conf":     "[Network]\nKeepConfiguration=static\n",
				"usr/lib/systemd/network/10-eth0.network.d/b.conf": "[Network]\nKeepConfiguration=no\n",
				"run/systemd/network/10-eth0.network.d/a.conf":     "[Network]\nKeepConfiguration=no\n",
			},
			want: Manager{Program: Networkd, File: "/" + file, Keeps: true, OnlyStatic: true},
		},
		{
			name:   "NetworkManager",
			files:  map[string]string{"run/NetworkManager/devices/3": "[device]\nmanaged=true\nconnection-uuid=7\n"},
			want:   Manager{Program: NetworkManager},
			remedy: "activates or reapplies the connection of eth0",
		},
		{
			name:  "NetworkManager leaves it alone",
			files: map[string]string{"run/NetworkManager/devices/3": "[device]\nmanaged=false\n"},
		},
		{
			name:   "ifupdown",
			files:  map[string]string{"run/network/ifstate": "lo=lo\neth0=eth0\n"},
			want:   Manager{Program: Ifupdown},
			remedy: "ifdown removes all addresses of eth0",
		},
		{name: "wicked", files: map[string]string{"run/wicked/state-3.xml": "<client-state/>"}, want: Manager{Program: Wicked}, remedy: "wicked can"},
		{name: "ifupdown has another one", files: map[string]string{"run/network/ifstate": "lo=lo\neth00=eth0\n"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			root := t.TempDir()
			for name, text := range c.files {
				if err := os.MkdirAll(filepath.Dir(filepath.Join(root, name)), 0o755); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(filepath.Join(root, name), []byte(text), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			got := detectManager(root, "eth0", 3)
			if got != c.want || !strings.Contains(got.Remedy("eth0"), c.remedy) {
				t.Errorf("%+v: %s", got, got.Remedy("eth0"))
			}
			if named := got.Program != "" && !got.Keeps; strings.Contains(got.DescribeLikelyCulprit(), "probably") != named {
				t.Errorf("%+v: %s", got, got.DescribeLikelyCulprit())
			}
		})
	}
}

func TestDynamicAddressesNeedKeepConfigurationYes(t *testing.T) {
	v4, v6 := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("fd00::1")
	unset, static, yes := Manager{Program: Networkd}, Manager{Program: Networkd, Keeps: true, OnlyStatic: true}, Manager{Program: Networkd, Keeps: true}
	for _, c := range []struct {
		got    Manager
		advice string
	}{
		{unset.ForAddress(v4, false), "=static"},
		{unset.ForAddress(v4, true).ForAddress(v4, false), "=yes"},
		{static.ForAddress(v4, false), ""},
		{static.ForAddress(v4, true), "=yes"},
		{static.ForAddress(v6, false), "=yes"},
		{yes.ForAddress(v6, true), ""},
	} {
		if c.got.Keeps != (c.advice == "") || !strings.Contains(c.got.Remedy("eth0"), c.advice) {
			t.Errorf("%+v: got %q, want %q", c.got, c.got.Remedy("eth0"), c.advice)
		}
	}
}
