package linkmon

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/consensus/netif"
)

// Manager is the program that configures an interface, as far as it leaves traces. Each of these removes addresses that
// it did not set, such as service addresses, on occasions of its own.
type Manager struct {
	Program string // Networkd, NetworkManager, Ifupdown, or empty
	// File is what systemd-networkd configures the interface by, Keeps whether it leaves the addresses of others alone
	// (KeepConfiguration=, systemd.network(5)).
	File  string
	Keeps bool
}

// The programs.
const (
	Networkd       = "systemd-networkd"
	NetworkManager = "NetworkManager"
	Ifupdown       = "ifupdown"
)

// Suspect names who may have removed an address from the interface.
func (m Manager) Suspect() string {
	if m.Program == "" || m.Keeps {
		return "another program"
	}
	return "another program, probably " + m.Program
}

// Remedy says what keeps the addresses of others on an interface.
func (m Manager) Remedy(nic string) string {
	switch {
	case m.Program == Networkd && !m.Keeps:
		return fmt.Sprintf("add the lines '[Network]' and 'KeepConfiguration=static' to /etc/systemd/network/%s.d/keep.conf, "+
			"then run: networkctl reload", filepath.Base(m.File))
	case m.Program == NetworkManager:
		return fmt.Sprintf("NetworkManager removes addresses that it did not add when it activates or reapplies the connection of "+
			"%s: do that only while the group runs on another node", nic)
	case m.Program == Ifupdown:
		return fmt.Sprintf("ifdown removes all addresses of %s: take the interface down only while the group runs on another node", nic)
	}
	return "find the program that removes the address: 'ip monitor address' shows when it happens"
}

// ManagerOf finds out who configures an interface.
func ManagerOf(name string) Manager {
	i, err := netif.ByName(name)
	if err != nil {
		return Manager{}
	}
	return detectManager("/", i.Name, i.Index)
}

// detectManager reads the state files below root: systemd's of each link (sd-network, src/libsystemd), NetworkManager's of
// each device (nm-config.c, DEVICE_RUN_STATE_KEYFILE), and ifupdown's list of what is up (ifup(8), FILES).
func detectManager(root, name string, index int) Manager {
	indexName := strconv.Itoa(index)
	if file := lookupSetting(readFileOrEmpty(root, "run/systemd/netif/links", indexName), "", "NETWORK_FILE"); file != "" {
		return Manager{Program: Networkd, File: file, Keeps: keepsForeignAddrs(root, file)}
	}
	if lookupSetting(readFileOrEmpty(root, "run/NetworkManager/devices", indexName), "device", "managed") == "true" {
		return Manager{Program: NetworkManager}
	}
	for line := range strings.Lines(readFileOrEmpty(root, "run/network/ifstate")) {
		if up, _, _ := strings.Cut(strings.TrimSpace(line), "="); up == name {
			return Manager{Program: Ifupdown}
		}
	}
	return Manager{}
}

// keepsForeignAddrs reads KeepConfiguration= of a .network file and its drop-ins, which are applied in the order of their names; of
// two with one name that of the first directory counts (systemd.network(5)).
func keepsForeignAddrs(root, file string) bool {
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
	return slices.Contains([]string{"static", "yes", "true", "on", "1", "y", "t"}, strings.ToLower(value))
}

// readFileOrEmpty is the text of a file, empty where it cannot be read.
func readFileOrEmpty(path ...string) string {
	b, _ := os.ReadFile(filepath.Join(path...))
	return string(b)
}

// lookupSetting is the last value of a key in a section, as systemd.syntax(7) and key files have them.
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
