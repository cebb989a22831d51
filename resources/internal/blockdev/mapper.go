package blockdev

import (
	"encoding/binary"
	"errors"
	"fmt"
	"unsafe"

	"golang.org/x/sys/unix"
)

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
