package linkmon

import (
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/internal/netif"
)

// Manager identifies the program that configures an interface, as far as its state files show. Each of these
// programs sometimes removes addresses that it did not add, such as virtual IPs.
type Manager struct {
	Program string // Networkd, NetworkManager, Ifupdown, Wicked, or empty if unknown
	// File is the .network file that systemd-networkd uses for the interface. Keeps is set if its configuration
	// preserves addresses that other programs have added (KeepConfiguration= in systemd.network(5)).
	File  string
	Keeps bool
	// OnlyStatic is set if that applies only to the addresses that systemd-networkd considers static. See ForAddress.
	OnlyStatic bool
	// NeedsDynamic is set by ForAddress.
	NeedsDynamic bool
}

// Values of Manager.Program.
const (
	Networkd       = "systemd-networkd"
	NetworkManager = "NetworkManager"
	Ifupdown       = "ifupdown"
	Wicked         = "wicked"
)

// ForAddress returns m as it applies to one more virtual IP. systemd-networkd considers an address dynamic if its
// preferred lifetime is finite (link_address_is_dynamic in src/network/networkd-address.c), as that of an expiring or
// a deprecated address is. An IPv6 virtual IP is deprecated by default, so all of them count as dynamic here.
func (m Manager) ForAddress(addr netip.Addr, expires bool) Manager {
	m.NeedsDynamic = m.NeedsDynamic || expires || addr.Is6()
	m.Keeps = m.Keeps && (!m.OnlyStatic || !m.NeedsDynamic)
	return m
}

// DescribeLikelyCulprit returns a phrase for messages that names the program that probably removed an address from the
// interface.
func (m Manager) DescribeLikelyCulprit() string {
	if m.Program == "" || m.Keeps {
		return "another program"
	}
	return "another program, probably " + m.Program
}

// Remedy returns advice on how to keep the program from removing virtual IPs from the interface nic.
func (m Manager) Remedy(nic string) string {
	switch {
	case m.Program == Networkd && !m.Keeps && m.NeedsDynamic:
		return fmt.Sprintf("write the lines '[Network]' and 'KeepConfiguration=yes' to /etc/systemd/network/%s.d/keep.conf "+
			"(create the directory first; 'static' does not keep expiring or IPv6 virtual IPs; 'yes' also keeps a DHCP address beyond its lease), "+
			"then run: networkctl reload", filepath.Base(m.File))
	case m.Program == Networkd && !m.Keeps:
		return fmt.Sprintf("add the lines '[Network]' and 'KeepConfiguration=static' to /etc/systemd/network/%s.d/keep.conf "+
			"(create the directory first), then run: networkctl reload", filepath.Base(m.File))
	case m.Program == NetworkManager:
		return fmt.Sprintf("NetworkManager removes addresses that it did not add when it activates or reapplies the connection of "+
			"%s: do that only while the group runs on another node", nic)
	case m.Program == Wicked:
		return fmt.Sprintf("wicked can remove addresses when it takes %s down or reloads it: do that only while the group runs on another node", nic)
	case m.Program == Ifupdown:
		return fmt.Sprintf("ifdown removes all addresses of %s: take the interface down only while the group runs on another node", nic)
	}
	return "find the program that removes the address: 'ip monitor address' shows when it happens"
}

// ManagerOf returns the manager of the named interface, or the zero Manager if it is unknown.
func ManagerOf(name string) Manager {
	i, err := netif.ByName(name)
	if err != nil {
		return Manager{}
	}
	return detectManager("/", i.Name, i.Index)
}

// detectManager identifies the manager of an interface from these state files under root:
//   - the link file of systemd-networkd (see sd-network in src/libsystemd)
//   - the device file of NetworkManager (see DEVICE_RUN_STATE_KEYFILE in nm-config.c)
//   - ifupdown's list of interfaces that are up (see FILES in ifup(8))
//   - the interface's state file of wicked (see ni_client_state_filename in client_state.c)
func detectManager(root, name string, index int) Manager {
	indexName := strconv.Itoa(index)
	if file := lookupSetting(readFileOrEmpty(root, "run/systemd/netif/links", indexName), "", "NETWORK_FILE"); file != "" {
		keep := readKeepConfiguration(root, file)
		return Manager{Program: Networkd, File: file, OnlyStatic: keep == "static",
			Keeps: slices.Contains([]string{"static", "yes", "true", "on", "1", "y", "t"}, keep)}
	}
	if lookupSetting(readFileOrEmpty(root, "run/NetworkManager/devices", indexName), "device", "managed") == "true" {
		return Manager{Program: NetworkManager}
	}
	if readFileOrEmpty(root, "run/wicked", "state-"+indexName+".xml") != "" {
		return Manager{Program: Wicked}
	}
	for line := range strings.Lines(readFileOrEmpty(root, "run/network/ifstate")) {
		if up, _, _ := strings.Cut(strings.TrimSpace(line), "="); up == name {
			return Manager{Program: Ifupdown}
		}
	}
	return Manager{}
}

// readKeepConfiguration returns KeepConfiguration= of a .network file and its drop-ins, in lowercase.
// Drop-ins are applied in the order of their names. If two have the same name, the
// one in the directory with the higher precedence is used (systemd.network(5)).
func readKeepConfiguration(root, file string) string {
	dropins := map[string]string{}
	for _, dir := range []string{"etc", "run", "usr/local/lib", "usr/lib", "lib"} {
		found, _ := filepath.Glob(filepath.Join(root, dir, "systemd/network", filepath.Base(file)+".d", "*.conf"))
		for _, f := range found {
			if _, known := dropins[filepath.Base(f)]; !known {
				dropins[filepath.Base(f)] = f
			}
		}
	}
	value := lookupSetting(readFileOrEmpty(root, file), "Network", "KeepConfiguration")
	for _, n := range slices.Sorted(maps.Keys(dropins)) {
		if v := lookupSetting(readFileOrEmpty(dropins[n]), "Network", "KeepConfiguration"); v != "" {
			value = v
		}
	}
	return strings.ToLower(value)
}

// readFileOrEmpty joins the path elements and returns the content of that file, or "" if it cannot be read.
func readFileOrEmpty(path ...string) string {
	b, _ := os.ReadFile(filepath.Join(path...))
	return string(b)
}

// lookupSetting returns the last value of key in the given section of an INI-style file, such as a
// systemd.syntax(7) file or a NetworkManager key file.
func lookupSetting(content, section, key string) string {
	out, current := "", ""
	for line := range strings.Lines(content) {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "[") {
			current = strings.Trim(line, "[]")
		}
		if k, v, ok := strings.Cut(line, "="); ok && current == section && strings.TrimSpace(k) == key {
			out = strings.Trim(strings.TrimSpace(v), `"`)
		}
	}
	return out
}

// RPFilter returns the effective rp_filter setting of the interface with the given primary name: 0 is off, 1 is strict
// and 2 is loose.
func RPFilter(name string) (mode int) {
	for _, scope := range []string{"all", name} {
		n, _ := strconv.Atoi(strings.TrimSpace(readFileOrEmpty("/proc/sys/net/ipv4/conf", scope, "rp_filter")))
		mode = max(mode, n)
	}
	return mode
}
