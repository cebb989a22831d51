package storage

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"
	"os"

	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/filesystem"
	"github.com/picket-ha/picket/resources/internal/blockdev"
	"github.com/picket-ha/picket/resources/reservation"
)

// Examine implements resources.Examiner.
func (d *disk) Examine(ctx context.Context) *resources.Obstacle {
	if o := (filesystem.Storage{Device: d.path}).ExamineBootMounts(ctx); o != nil {
		return o
	}
	persistent, err := blockdev.Await(ctx, func() (bool, error) {
		dev, paths, err := findDisk(d.path)
		if err == nil {
			err = reservation.CheckKeys(paths)
		}
		if err == nil {
			err = checkNotWitness(d.path)
		}
		if err != nil {
			return false, err
		}
		return reservation.CheckSupport(dev.Number())
	})
	switch {
	case ctx.Err() != nil:
		return &resources.Obstacle{Text: fmt.Sprintf("disk %s does not respond", d.path)}
	case errors.Is(err, os.ErrNotExist):
		return &resources.Obstacle{Sure: true, Shared: true,
			Text: fmt.Sprintf("disk %s does not exist on this node: attach it, or correct 'disk' in the cluster configuration", d.path)}
	case err != nil:
		return &resources.Obstacle{Text: fmt.Sprintf("cannot reserve %s: %v", d.path, err), Sure: true}
	case !persistent && d.isProof:
		return blockdev.VolatileReservationObstacle(d.path)
	case d.hasGrownUnnoticed(ctx):
		return &resources.Obstacle{Works: true, Text: fmt.Sprintf("disk %s is larger than this node's kernel assumes, so volumes in the new space "+
			"cannot start here: see 'Enlarge a disk' in docs/how-to/shared-storage.md", d.path)}
	}
	return nil
}

// hasGrownUnnoticed reports whether a SCSI disk has been enlarged since the kernel or multipathd last read its capacity.
func (d *disk) hasGrownUnnoticed(ctx context.Context) bool {
	const responseLen = 32
	readCapacity16 := []byte{0x9e, 0x10, 13: responseLen, 15: 0}
	grown, _ := blockdev.Await(ctx, func() (bool, error) {
		dev, disk, err := findDisk(d.path)
		for _, p := range disk.Paths {
			response, _ := reservation.SendCommand(p.Name(), readCapacity16, nil, responseLen)
			if offset, ok := lastBlockOffset(response); ok {
				return offset > dev.Size(), nil
			}
		}
		return false, err
	})
	return grown
}

// lastBlockOffset returns the offset in bytes of a disk's last block, given its response to READ CAPACITY (16).
func lastBlockOffset(response []byte) (offset uint64, ok bool) {
	if len(response) < 12 {
		return 0, false
	}
	overflow, offset := bits.Mul64(binary.BigEndian.Uint64(response), uint64(binary.BigEndian.Uint32(response[8:])))
	return offset, overflow == 0
}

// checkNotWitness returns an error if the disk begins with the header of package consensus/vote/disk.
func checkNotWitness(path string) error {
	const header = "picket vote "
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	head := make([]byte, len(header))
	_, err = f.Read(head)
	if string(head) == header {
		return fmt.Errorf("%s stores a witness vote, which both nodes must be able to write: use separate disks for the witness and the data", path)
	}
	return err
}

// Twin implements resources.IdentityReporter.
func (d *disk) Twin(ctx context.Context) string {
	text, _ := blockdev.Await(ctx, func() (string, error) {
		dev, err := blockdev.ByPath(d.path)
		if err != nil {
			return "", err
		}
		return reservation.SharedIdentityProblem(dev.Number()), nil
	})
	return text
}

// TryDisk takes one step of the test of whether the disk with the given path enforces reservations.
func TryDisk(ctx context.Context, path string, step reservation.TrialStep, own reservation.KeyFile) (reservation.Observation, error) {
	return blockdev.Await(ctx, func() (none reservation.Observation, _ error) {
		dev, paths, err := findDisk(path)
		if err != nil {
			return none, err
		}
		if step == reservation.TrialRelease {
			reservation.EndTrial(paths)
		}
		seen, err := reservation.Observe(paths, own)
		seen.InUse = dev.CheckUnused() != nil
		seen.Free = seen.Free && !seen.InUse
		if step != reservation.TrialReserve || !seen.Free || ctx.Err() != nil {
			return seen, err
		}
		err = reservation.BeginTrial(paths)
		if err != nil || ctx.Err() != nil { // The request to release the disk may have come and gone.
			reservation.EndTrial(paths)
			return none, errors.Join(err, ctx.Err())
		}
		return reservation.Observe(paths, own)
	})
}
