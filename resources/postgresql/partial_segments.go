package postgresql

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/reason"
)

// A standby that follows a new timeline receives the WAL segment with the switch again from its beginning, into a file of the new
// timeline. If it stops before it has reached the switch, that file hides the longer file of the old timeline, because recovery reads
// the newest one. The server then does not start, or its recovery ends before writes that it has acknowledged.

// removePartialSegments removes those files. It removes only a file whose every written byte is also in the file of an ancestor
// timeline. The server must not be running.
func (s *diskState) removePartialSegments() {
	dir := filepath.Join(s.dataDir, "pg_wal")
	newest, ends := s.readTimelineHistory()
	ancestors := map[string]string{} // the latest file so far for each segment number
	for _, name := range listDir(dir) {
		m := walFileName.FindStringSubmatch(name)
		if m == nil || m[2] == "" {
			continue
		}
		timeline, _ := strconv.ParseInt(m[1], 16, 64)
		if _, isAncestor := ends[timeline]; !isAncestor && timeline != newest {
			continue
		}
		segment := m[2] + m[3]
		if ancestor := ancestors[segment]; ancestor == "" || !isPartialCopyIn(dir, name, ancestor) {
			ancestors[segment] = name
		} else if err := removeFileIn(dir, name); err != nil {
			s.node.Log.Warn("failed to remove a partly received WAL segment", "code", reason.ReplicaActionFailed, "resource", s.id, "err", err)
		} else {
			s.node.Log.Info("removed a partly received WAL segment, whose contents an earlier timeline has too", "resource", s.id, "file", name)
		}
	}
}

// isPartialCopyIn applies isPartialCopy to two files in dir.
func isPartialCopyIn(dir, name, original string) bool {
	var readers []io.Reader
	for _, n := range []string{name, original} {
		f, err := os.OpenFile(filepath.Join(dir, n), os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
		if err != nil {
			return false
		}
		defer f.Close()
		readers = append(readers, f)
	}
	return isPartialCopy(readers[0], readers[1])
}

// isPartialCopy reports whether file equals original, except that some of its bytes are still zero. After a power failure, those
// need not be at the end.
func isPartialCopy(file, original io.Reader) (hasGap bool) {
	a, b := make([]byte, 64<<10), make([]byte, 64<<10)
	for {
		n, err := io.ReadFull(file, a)
		if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
			return hasGap && errors.Is(err, io.EOF)
		}
		if _, err := io.ReadFull(original, b[:n]); err != nil {
			return false
		}
		if bytes.Equal(a[:n], b[:n]) {
			continue
		}
		hasGap = true
		for i, x := range a[:n] {
			if x != 0 && x != b[i] {
				return false
			}
		}
	}
}
