package blockdev

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// hasFailed reports whether the status of a segment says that it rejects writes until it is activated again. See
// thin-provisioning.rst in the kernel's documentation.
func hasFailed(layout, status string) bool {
	words := strings.Fields(status)
	return (layout == "thin" || layout == "thin-pool") && (slices.Contains(words, "Fail") || slices.Contains(words, "ro"))
}

// CheckIO returns an error if the devices depend on a thin pool that has failed, or on a disk that cannot be read.
// It does not look below redundant volumes, which work without some of their disks.
func CheckIO(devices ...Device) error {
	seen := map[Device]bool{}
	for _, d := range devices {
		above, _ := d.above()
		if slices.ContainsFunc(above, func(a Device) bool { return slices.Contains(devices, a) }) {
			continue // It may be one half of a mirror.
		}
		if err := d.checkIO(seen); err != nil {
			return err
		}
	}
	return nil
}

func (d Device) checkIO(seen map[Device]bool) error {
	if seen[d] {
		return nil
	}
	seen[d] = true
	if !d.isMapped() || d.isMultipath() {
		return d.checkReadable()
	}
	m, err := readMapping(d)
	switch {
	case err != nil: // LVM may be removing it.
		return nil
	case m.failed && d.read("ro") != "1":
		return fmt.Errorf("%s rejects writes because its thin pool has failed: see the kernel log", d)
	case slices.Contains(m.targets, "raid") || slices.Contains(m.targets, "mirror"):
		return nil
	}
	links, _ := os.ReadDir(string(d) + "/slaves")
	below, err := list(string(d) + "/slaves")
	if err != nil {
		return unsure(err)
	}
	if len(below) < len(links) {
		return unsure(fmt.Errorf("a disk of %s has been detached", d))
	}
	for _, b := range below {
		if err := b.checkIO(seen); err != nil {
			return err
		}
	}
	return nil
}

// checkReadable reads the start of d, bypassing the page cache. It ignores errors that say nothing about the disk.
func (d Device) checkReadable() error {
	// O_DIRECT needs aligned memory.
	block, err := unix.Mmap(-1, 0, os.Getpagesize(), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return unsure(err)
	}
	defer func() { _ = unix.Munmap(block) }()
	f, err := os.OpenFile(d.node(), os.O_RDONLY|unix.O_DIRECT, 0)
	if err == nil {
		defer f.Close()
		_, err = f.Read(block)
	} else if !errors.Is(err, unix.ENXIO) { // An offline disk returns ENXIO.
		return nil
	}
	if err == nil || errors.Is(err, unix.EINVAL) {
		return nil
	}
	return unsure(fmt.Errorf("cannot read from %s: %w", d, err))
}
