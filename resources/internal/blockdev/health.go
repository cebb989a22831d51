package blockdev

import (
	"encoding/binary"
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

// mapping describes a device of the device mapper.
type mapping struct {
	targets []string // the type of each segment, such as "linear"
	opens   int
	failed  bool // see hasFailed
}

// maxMapperResponse is enough for hundreds of thousands of segments.
const maxMapperResponse = 64 << 20

// callMapper sends a request of linux/dm-ioctl.h for device d, and returns the header and the data of the response.
func callMapper(request uintptr, d Device) (unix.DmIoctl, []byte, error) {
	fd, err := unix.Open("/dev/mapper/control", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return unix.DmIoctl{}, nil, err
	}
	defer unix.Close(fd)
	for size := 16 << 10; size <= maxMapperResponse; size *= 8 {
		buf := make([]byte, size)
		h := (*unix.DmIoctl)(unsafe.Pointer(&buf[0]))
		// Without DM_NOFLUSH_FLAG, a thin pool writes its metadata before it reports its status.
		h.Version[0], h.Data_size, h.Data_start, h.Flags = 4, uint32(size), unix.SizeofDmIoctl, unix.DM_NOFLUSH_FLAG
		copy(h.Name[:], d.read("dm/name"))
		_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(unsafe.Pointer(h)))
		if errno != 0 {
			return unix.DmIoctl{}, nil, errno
		}
		if h.Flags&unix.DM_BUFFER_FULL_FLAG == 0 {
			return *h, buf[h.Data_start:], nil
		}
	}
	return unix.DmIoctl{}, nil, errors.New("the table is too large")
}

// readMapping asks the kernel about d. Unlike LVM's commands, it does not scan the disks.
func readMapping(d Device) (mapping, error) {
	h, data, err := callMapper(unix.DM_TABLE_STATUS, d)
	if err != nil {
		return mapping{}, fmt.Errorf("cannot read the layout of %s: %w", d, err)
	}
	m := mapping{opens: int(h.Open_count)}
	var spec unix.DmTargetSpec
	for range h.Target_count {
		// In a response, Next counts from the first segment.
		segment := data[min(int(spec.Next), len(data)):]
		n, err := binary.Decode(segment, binary.NativeEndian, &spec)
		if err != nil {
			return mapping{}, fmt.Errorf("cannot read the layout of %s: %w", d, err)
		}
		layout := unix.ByteSliceToString(spec.Target_type[:])
		m.targets = append(m.targets, layout)
		m.failed = m.failed || hasFailed(layout, unix.ByteSliceToString(segment[n:]))
	}
	return m, nil
}
