package filesystem

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Stacked names what keeps a device from having a file system of its own, so that it was named by mistake: another
// device built on it, swap space, or partitions that are in use themselves (an open(2) of the whole disk fails with
// EBUSY then).
func (k *kernel) Stacked(dev devno) string {
	if list, _ := os.ReadDir(fmt.Sprintf("/sys/dev/block/%s/holders", dev)); len(list) > 0 {
		return list[0].Name()
	}
	swaps := swapDevices()
	if slices.Contains(swaps, dev) {
		return "swap space"
	}
	table, err := k.Mounts()
	if err != nil {
		return ""
	}
	parts, _ := filepath.Glob(fmt.Sprintf("/sys/dev/block/%s/*/partition", dev))
	for _, p := range parts {
		dir := filepath.Dir(p)
		text, _ := os.ReadFile(filepath.Join(dir, "dev"))
		part, ok := parseDevno(strings.TrimSpace(string(text)), 10)
		holders, _ := os.ReadDir(filepath.Join(dir, "holders"))
		if ok &&
			(len(holders) > 0 || slices.Contains(swaps, part) || slices.ContainsFunc(table, func(m mount) bool { return m.isOfDevice(part) })) {
			return "its partition " + filepath.Base(dir)
		}
	}
	return ""
}

// swapDevices are the block devices that this machine swaps to (proc_swaps(5)).
func swapDevices() []devno {
	text, _ := os.ReadFile("/proc/swaps")
	var out []devno
	for line := range strings.Lines(string(text)) {
		if w := strings.Fields(line); len(w) > 1 && w[1] == "partition" {
			if n, err := blockDeviceNumber(unescape(w[0])); err == nil {
				out = append(out, n)
			}
		}
	}
	return out
}
