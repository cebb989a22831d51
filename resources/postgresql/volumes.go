package postgresql

import (
	"slices"

	"golang.org/x/sys/unix"
)

const (
	// A file system is almost full when its free space is less than both lowSpaceBytes and 1/lowSpaceDivisor of its size.
	lowSpaceBytes, lowSpaceDivisor = 1 << 30, 20
	// A separate volume for WAL is smaller and fills faster, so it has its own limits.
	lowWALSpaceBytes, lowWALSpaceDivisor = 4 << 30, 5

	warnDiskExhausted = "the file system of the data directory is full, so writes that need more space fail"
	warnDiskFull      = "the file system of the data directory is almost full, and PostgreSQL shuts down when it cannot write WAL"
)

type volumeRole uint8

const (
	dataVolume volumeRole = iota
	separateWALVolume
	tablespaceVolume
)

// volume is a file system that holds a part of the database. Its numbers are 0 if they are unknown.
type volume struct {
	role       volumeRole
	dir        string
	device     uint64
	fsType     uint32
	size, free int64
	// mayShareSpace is set if the data directory may compete with this volume for its free space.
	mayShareSpace bool
	// isFull is set by warnings.update if writes have begun to fail.
	isFull bool
}

func measureVolume(role volumeRole, dir string) volume {
	var st unix.Stat_t
	_ = unix.Stat(dir, &st) // The server reports a missing directory.
	var fs unix.Statfs_t
	_ = unix.Statfs(dir, &fs)
	size, free := diskSpace(dir)
	return volume{role: role, dir: dir, device: st.Dev, fsType: uint32(fs.Type), size: size, free: free}
}

// walVolume returns the file system of pg_wal, which may be a symbolic link or a mount point.
func (s *diskState) walVolume() volume {
	data, wal := measureVolume(dataVolume, s.dataDir), measureVolume(separateWALVolume, s.walDir())
	if wal.size == 0 || wal.device == data.device {
		return data
	}
	wal.mayShareSpace = wal.mayBeInPoolOf(data)
	return wal
}

// mayBeInPoolOf recognizes Btrfs subvolumes and ZFS datasets, which have device numbers of their own but one pool of free space.
func (v volume) mayBeInPoolOf(o volume) bool {
	const zfsMagic = 0x2fc12fc1
	isPooled := v.fsType == unix.BTRFS_SUPER_MAGIC || v.fsType == zfsMagic
	return isPooled && v.fsType == o.fsType
}

// volumes lists each file system of the database once.
func (s *diskState) volumes() (list []volume) {
	add := func(v volume) {
		if !slices.ContainsFunc(list, func(o volume) bool { return o.device == v.device }) {
			list = append(list, v)
		}
	}
	add(measureVolume(dataVolume, s.dataDir))
	add(s.walVolume())
	for _, dir := range s.tablespaceLocations() {
		add(measureVolume(tablespaceVolume, dir))
	}
	return list
}

// retentionLimit returns how many bytes of WAL the slots may retain on this volume by default. The server enforces that only at a
// checkpoint, so at least half of the volume is left for the WAL in between.
func (v volume) retentionLimit() int64 {
	const usualMinimum, maximum = 256 << 20, 1 << 40
	switch {
	case v.size == 0:
		return usualMinimum
	case v.role == separateWALVolume && !v.mayShareSpace:
		return min(v.size/2, maximum)
	}
	return min(max(v.size/10, usualMinimum), v.size/2, maximum)
}

func (v volume) lacksRoomFor(bytes int64) bool { return v.size > 0 && v.free < bytes+fullDiskBytes }

// isAlmostFull reports whether the volume deserves a warning. One that already has a warning needs more space to lose it.
func (v volume) isAlmostFull(isWarning bool) bool {
	if v.role != separateWALVolume {
		return v.free < min(lowSpaceBytes, v.size/lowSpaceDivisor)*hysteresis(isWarning)
	}
	limit := min(lowWALSpaceBytes, v.size/lowWALSpaceDivisor)
	return v.free < limit || isWarning && v.free < limit+limit/4
}

func (v volume) describeFull() string {
	if v.isFull && v.role == tablespaceVolume {
		return "the file system of the tablespace " + v.dir + " is full"
	}
	if v.isFull {
		return warnDiskExhausted
	}
	switch v.role {
	case separateWALVolume:
		return "the file system of pg_wal is almost full, and PostgreSQL shuts down when it cannot write WAL; " +
			"check pg_replication_slots, the archive and max_wal_size"
	case tablespaceVolume:
		return "the file system of the tablespace " + v.dir + " is almost full"
	case dataVolume:
	}
	return warnDiskFull
}
