package postgresql

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// A standby that follows a new timeline receives the WAL segment with the switch again from its beginning, into a file of the new
// timeline. If it stops before it has reached the switch, that file hides the longer file of the old timeline, because recovery reads
// the newest one. The server then does not start, or its recovery ends before writes that it has acknowledged.

// keptSegmentName is the file in pg_wal that holds the latest such segment, in case a faulty disk has caused its gap.
const keptSegmentName = "picket-partial-segment"

// setPartialSegmentsAside moves those files out of the way. The server must not be running.
func (s *diskState) setPartialSegmentsAside() error {
	dir := filepath.Join(s.dataDir, "pg_wal")
	for _, name := range s.partialSegments() {
		if err := renameDurably(filepath.Join(dir, name), filepath.Join(dir, keptSegmentName)); err != nil {
			return fmt.Errorf("set a partly received WAL segment aside: %w", err)
		}
		s.node.Log.Info("set a partly received WAL segment aside, because it hides that of an earlier timeline", "resource", s.id, "file", name)
	}
	return nil
}

// partialSegments lists the first segments of timelines that lack WAL from before the switch which the file of an ancestor has. The
// standby cannot have acknowledged anything after such a gap.
func (s *diskState) partialSegments() (partial []string) {
	dir := filepath.Join(s.dataDir, "pg_wal")
	newest, ends := s.readTimelineHistory()
	type walFile struct {
		name     string
		timeline int64
	}
	ancestors := map[string]walFile{} // the latest file so far for each segment number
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
		ancestor, ok := ancestors[segment]
		// A checkpoint on the timeline shows that the server has passed the switch.
		if ok && timeline > s.control.timeline && hasGapBefore(dir, name, ancestor.name, ends[ancestor.timeline]) {
			partial = append(partial, name)
		} else {
			ancestors[segment] = walFile{name, timeline}
		}
	}
	return partial
}

// hasGapBefore applies isPartialCopy to two WAL segments in dir, up to a position. It returns false unless they contain that position.
func hasGapBefore(dir, name, original string, position int64) bool {
	var readers []io.Reader
	for _, n := range []string{name, original} {
		f, err := os.OpenFile(filepath.Join(dir, n), os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
		if err != nil {
			return false
		}
		defer f.Close()
		size, _ := f.Seek(0, io.SeekEnd)
		if size <= 0 || !strings.HasSuffix(n, fmt.Sprintf("%08X%08X", position>>32, int64(uint32(position))/size)) {
			return false
		}
		readers = append(readers, io.NewSectionReader(f, 0, position%size))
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
