package disk

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/vote/internal/kit"
	"github.com/picket-ha/picket/resources/reservation"
)

// These are SBC-3 operation codes, and the FUA (force unit access) bit, which forces a write to the medium.
const (
	read16           = 0x88
	compareAndWrite  = 0x89
	synchronizeCache = 0x35
	readCapacity     = 0x9e
	fua              = 0x08
)

// These are SPC-4 sense keys.
const (
	dataProtect = 0x7
	miscompare  = 0xe
)

// pathTimeout is how long a command waits for one path while another path remains to be tried.
const pathTimeout = 250 * time.Millisecond

// buildCDB returns a 16-byte command descriptor block for a range of blocks. COMPARE AND WRITE uses only the
// last byte of the block count.
func buildCDB(op, flags byte, first uint64, blocks uint32) []byte {
	cdb := binary.BigEndian.AppendUint64([]byte{op, flags}, first)
	return append(binary.BigEndian.AppendUint32(cdb, blocks), 0, 0)
}

// senseKey returns the sense key with which the disk rejected a command, or 0 if err is not such a rejection.
func senseKey(err error) byte {
	r, _ := errors.AsType[reservation.CommandError](err)
	return r.Key
}

// isUnsupported reports whether the disk itself, and not merely one path to it, rejected a command as
// unsupported.
func isUnsupported(err error) bool {
	r, _ := errors.AsType[reservation.CommandError](err)
	return r.IsUnsupported()
}

// lun is the store's interface to a SCSI logical unit.
type lun interface {
	// resolvePaths looks up the current paths to the disk.
	resolvePaths() error
	// checkNotInUse returns an error if anything on this machine is using the disk.
	checkNotInUse(ctx context.Context) error
	// send issues a command that either transfers data to the disk or reads a response of up to responseLen
	// bytes.
	send(ctx context.Context, cdb, data []byte, room int) ([]byte, error)
}

// device implements lun for a local block device, using all of its paths.
type device struct {
	name         string
	paths        []string
	lastGoodPath string // the path that responded most recently
	lanes        map[string]kit.Lane
	// sendTo sends a command on one path.
	sendTo func(path string, cdb, data []byte, room int) ([]byte, error)
}

func (d *device) resolvePaths() error {
	var st unix.Stat_t
	if err := unix.Stat(d.name, &st); err != nil {
		return fmt.Errorf("%v: map the LUN to this node, and check that the node is logged in to the storage system", err)
	}
	const remedy = "specify a whole SCSI disk (iSCSI, Fibre Channel, SAS) or its multipath device; NVMe, virtio-blk, " +
		"partitions and logical volumes cannot hold a witness vote"
	if st.Mode&unix.S_IFMT != unix.S_IFBLK {
		return errors.New("the device is not a disk: " + remedy)
	}
	number := fmt.Sprintf("%d:%d", unix.Major(uint64(st.Rdev)), unix.Minor(uint64(st.Rdev)))
	sys, _ := filepath.EvalSymlinks("/sys/dev/block/" + number)
	uuid, err := os.ReadFile(sys + "/dm/uuid")
	if err == nil && !strings.HasPrefix(string(uuid), "mpath-") {
		return errors.New("the device maps only part of a disk: " + remedy)
	}
	// A SCSI command addresses the whole disk, even if only part of the disk was opened.
	disks, err := reservation.FindDisks("", number)
	if err != nil || len(disks) != 1 || disks[0].Name != filepath.Base(sys) || !strings.HasPrefix(disks[0].Paths[0].Name(), "sd") {
		return errors.New("the device is not a whole SCSI disk, or has no paths left: " + remedy)
	}
	d.paths = nil
	for _, p := range disks[0].Paths {
		d.paths = append(d.paths, p.Name())
	}
	return nil
}

func (d *device) laneFor(name string) kit.Lane {
	if d.lanes[name] == nil {
		d.lanes[name] = kit.NewLane()
	}
	return d.lanes[name]
}

func (d *device) checkNotInUse(ctx context.Context) error {
	_, err := kit.Run(ctx, d.laneFor(d.name), func() (struct{}, error) {
		fd, err := unix.Open(d.name, unix.O_RDONLY|unix.O_EXCL|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
		if err == nil {
			unix.Close(fd)
		}
		return struct{}{}, err
	})
	if errors.Is(err, unix.EBUSY) {
		return fmt.Errorf("the disk is in use (see lsblk %s): use a dedicated LUN for the witness; if the LUN has several paths, "+
			"specify its multipath device", d.name)
	}
	return err
}

// send tries each path in turn, starting with the last good one. It does not use the multipath device, because
// SG_IO there picks one path and does not fail over if that path is dead.
func (d *device) send(ctx context.Context, cdb, data []byte, responseLen int) (response []byte, err error) {
	first := max(0, slices.Index(d.paths, d.lastGoodPath))
	for i, name := range slices.Concat(d.paths[first:], d.paths[:first]) {
		pathCtx, cancel := ctx, func() {}
		if i < len(d.paths)-1 {
			pathCtx, cancel = context.WithTimeout(ctx, pathTimeout)
		}
		response, err = kit.Run(pathCtx, d.laneFor(name), func() ([]byte, error) { return d.sendTo(name, cdb, data, responseLen) })
		cancel()
		if err == nil || senseKey(err) == miscompare || isUnsupported(err) {
			d.lastGoodPath = name
			break
		}
	}
	return response, err
}
