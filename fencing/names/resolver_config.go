package names

import (
	"net/netip"
	"os"
	"slices"
	"strings"
)

// NameServers returns the non-loopback name servers in this machine's resolv.conf(5). If there are none, it
// returns those behind the systemd-resolved stub.
func NameServers() []netip.Addr { return readNameServers("") }

func readNameServers(root string) (out []netip.Addr) {
	for _, file := range []string{"/etc/resolv.conf", "/run/systemd/resolve/resolv.conf"} {
		text, _ := os.ReadFile(root + file)
		for line := range strings.Lines(string(text)) {
			w := strings.Fields(line)
			if len(w) < 2 || w[0] != "nameserver" {
				continue
			}
			if a, err := netip.ParseAddr(w[1]); err == nil && !a.IsLoopback() {
				out = append(out, a.Unmap().WithZone(""))
			}
		}
		if len(out) > 0 {
			break
		}
	}
	return out
}

// NotInHostsFile returns the names in hosts that this machine's /etc/hosts does not list (see hosts(5)).
func NotInHostsFile(hosts []string) []string { return notInHostsFile("", hosts) }

func notInHostsFile(root string, hosts []string) (out []string) {
	text, _ := os.ReadFile(root + "/etc/hosts")
	var listed []string
	for line := range strings.Lines(string(text)) {
		line, _, _ = strings.Cut(line, "#")
		if w := strings.Fields(strings.ToLower(line)); len(w) > 1 {
			listed = append(listed, w[1:]...)
		}
	}
	for _, name := range hosts {
		if !slices.Contains(listed, strings.ToLower(strings.TrimSuffix(name, "."))) {
			out = append(out, name)
		}
	}
	return out
}
