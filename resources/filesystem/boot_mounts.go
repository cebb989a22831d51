package filesystem

import (
	"cmp"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/picket-ha/picket/resources/internal/mounttable"
)

// bootMount is a mount, or a swap device, that the machine sets up independently of picket.
type bootMount struct {
	origin        string // the file that defines it
	source, point string
	fix           string
	// automatic is not set for a mount that takes place only if another one needs it.
	automatic bool
}

// readBootMounts returns what the machine whose files are below root mounts at boot or on access.
func readBootMounts(root string) []bootMount {
	fstab, _ := os.ReadFile(root + "/etc/fstab") // A machine need not have one.
	all := append(parseFstab(string(fstab)), readMountUnits(root)...)
	// systemd also mounts whatever contains the mount point, or the source of a bind mount, regardless of noauto.
	for changed := true; changed; {
		changed = false
		for i, m := range all {
			needs := slices.IndexFunc(all, func(o bootMount) bool {
				return o.automatic && o.point != m.point && (isWithin(o.point, m.point) || isWithin(o.source, m.point))
			})
			if !m.automatic && needs >= 0 && m.point != "/" {
				all[i].automatic, changed = true, true
				all[i].fix = fmt.Sprintf("remove that entry, because systemd follows it when it mounts %s", all[needs].point)
			}
		}
	}
	return slices.DeleteFunc(all, func(m bootMount) bool { return !m.automatic })
}

// parseFstab parses the contents of fstab(5).
func parseFstab(text string) (out []bootMount) {
	for line := range strings.Lines(text) {
		w := strings.Fields(line)
		if len(w) < 2 || strings.HasPrefix(w[0], "#") {
			continue
		}
		m := bootMount{origin: "/etc/fstab", source: mounttable.Unescape(w[0]), point: path.Clean(mounttable.Unescape(w[1])), automatic: true,
			fix: "remove that line, or add the option noauto"}
		var options []string
		if len(w) > 3 {
			options = strings.Split(w[3], ",")
		}
		for _, option := range options {
			if option == "auto" || option == "noauto" {
				m.automatic = option == "auto"
			}
		}
		if i := slices.IndexFunc(options, overridesNoauto); i >= 0 {
			m.automatic, m.fix = true, "remove that line, or replace "+options[i]+" with noauto"
		}
		out = append(out, m)
	}
	return out
}

// overridesNoauto reports whether systemd sets up a mount with this option in any case (see systemd.mount(5)).
func overridesNoauto(option string) bool {
	name, _, _ := strings.Cut(option, "=")
	return option == "comment=systemd.automount" || slices.Contains([]string{"x-systemd.automount", "x-systemd.wanted-by", "x-systemd.required-by"}, name)
}

// lastingUnitDirs lists systemd's unit directories that survive a reboot, in order of decreasing precedence.
var lastingUnitDirs = []string{"/etc/systemd/system", "/usr/local/lib/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system"}

// findUnitFiles returns the paths that match pattern in lastingUnitDirs.
func findUnitFiles(root, pattern string) (out []string) {
	for _, dir := range lastingUnitDirs {
		found, _ := filepath.Glob(root + dir + "/" + strings.ReplaceAll(pattern, `\`, `\\`)) // Unit names have no other special character.
		out = append(out, found...)
	}
	return out
}

// readMountUnits returns the mount units. One counts as automatic if it, or its automount unit, is enabled.
func readMountUnits(root string) (out []bootMount) {
	seen := map[string]bool{}
	for _, file := range findUnitFiles(root, "*.mount") {
		name := filepath.Base(file)
		if seen[name] {
			continue
		}
		seen[name] = true
		m := bootMount{origin: "the unit " + name}
		for _, part := range append([]string{file}, findUnitFiles(root, name+".d/*.conf")...) {
			text, _ := os.ReadFile(part) // A masked unit is empty.
			m.source, m.point = cmp.Or(unitSetting(string(text), "What"), m.source), cmp.Or(unitSetting(string(text), "Where"), m.point)
		}
		for _, unit := range []string{name, strings.TrimSuffix(name, "mount") + "automount"} {
			if len(findUnitFiles(root, "*.wants/"+unit))+len(findUnitFiles(root, "*.requires/"+unit))+len(findUnitFiles(root, "*.upholds/"+unit)) > 0 {
				m.automatic, m.fix = true, fmt.Sprintf("run: systemctl disable '%s'", unit)
			}
		}
		if m.point = path.Clean(m.point); m.source != "" {
			out = append(out, m)
		}
	}
	return out
}

// unitSetting returns the last value of a key in a unit file.
func unitSetting(text, key string) (value string) {
	for line := range strings.Lines(text) {
		if k, v, _ := strings.Cut(line, "="); strings.TrimSpace(k) == key {
			value = strings.TrimSpace(v)
		}
	}
	return value
}
