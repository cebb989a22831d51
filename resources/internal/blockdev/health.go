package blockdev

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"unsafe"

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

// checkReadable is like ReadFirstBlock, but ignores errors that say nothing about the disk.
func (d Device) checkReadable() error {
	opened, err := ReadFirstBlock(d.node())
	if err == nil || !opened && !errors.Is(err, unix.ENXIO) { // An offline disk returns ENXIO.
		return nil
	}
	return unsure(fmt.Errorf("cannot read from %s: %w", d, err))
}

// ReadFirstBlock reads the start of a device, bypassing the page cache, and reports whether it could open the device.
// A device that does not support direct I/O causes no error, because a buffered read would only test the cache.
func ReadFirstBlock(node string) (opened bool, _ error) {
	fd, err := unix.Open(node, unix.O_RDONLY|unix.O_DIRECT|unix.O_CLOEXEC, 0)
	opened = err == nil
	if opened {
		defer unix.Close(fd)
		_, err = unix.Pread(fd, alignedBlock(), 0)
	}
	if errors.Is(err, unix.EINVAL) {
		return opened, nil
	}
	return opened, err
}

// alignedBlock returns a buffer whose address is a multiple of its size, as O_DIRECT requires.
func alignedBlock() []byte {
	size := os.Getpagesize()
	b := make([]byte, 2*size)
	skip := size - int(uintptr(unsafe.Pointer(&b[0]))%uintptr(size))
	return b[skip : skip+size]
}
