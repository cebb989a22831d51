package filesystem

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/picket-ha/picket/resources/internal/mounttable"
)

// DescribeStackedUse implements system. It looks for a device built on dev, for swap space, and for partitions of dev that
// are in use, which make an exclusive open(2) of the whole disk fail with EBUSY. Any of these means that dev
// cannot hold a file system of its own and was configured by mistake.
func (k *kernel) DescribeStackedUse(dev devno) string {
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

// swapDevices returns the block devices that are in use as swap space (proc_swaps(5)).
func swapDevices() []devno {
	text, _ := os.ReadFile("/proc/swaps")
	var out []devno
	for line := range strings.Lines(string(text)) {
		if w := strings.Fields(line); len(w) > 1 && w[1] == "partition" {
			if n, err := blockDeviceNumber(mounttable.Unescape(w[0])); err == nil {
				out = append(out, n)
			}
		}
	}
	return out
}
