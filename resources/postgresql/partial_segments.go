package postgresql

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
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

// setPartialSegmentsAside moves those files out of the way. The server must not be running, and must not start after an error.
func (s *diskState) setPartialSegmentsAside() error {
	dir := filepath.Join(s.dataDir, "pg_wal")
	partial, err := s.partialSegments()
	if err != nil {
		return fmt.Errorf("cannot rule out that a partly received WAL segment hides acknowledged writes: %w; "+
			"repair the file, or reinitialize this replica", err)
	}
	for _, name := range partial {
		if err := renameDurably(filepath.Join(dir, name), filepath.Join(dir, keptSegmentName)); err != nil {
			return fmt.Errorf("set a partly received WAL segment aside: %w", err)
		}
		s.node.Log.Info("set a partly received WAL segment aside, because it hides that of an earlier timeline", "resource", s.id, "file", name)
	}
	return nil
}

// mayHavePartialSegments reports whether a running server must be restarted before its WAL can be trusted.
func (s *diskState) mayHavePartialSegments() bool {
	partial, err := s.partialSegments()
	return err != nil || len(partial) > 0
}

// partialSegments lists the first segments of timelines that lack WAL from before the switch which the file of an ancestor has. The
// standby cannot have acknowledged anything after such a gap.
func (s *diskState) partialSegments() (partial []string, err error) {
	dir := filepath.Join(s.dataDir, "pg_wal")
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	newest, ends := s.readTimelineHistory()
	if newest > max(s.control.timeline, 1) && len(ends) == 0 {
		return nil, fmt.Errorf("%s is unreadable or names no earlier timeline", filepath.Join(dir, historyFileName(newest)))
	}
	type walFile struct {
		name     string
		timeline int64
	}
	ancestors := map[string]walFile{} // the latest file so far for each segment number
	for _, entry := range entries {
		name := entry.Name()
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
		hasGap := false
		// A checkpoint on the timeline shows that the server has passed the switch.
		if ok && timeline > s.control.timeline {
			hasGap, err = hasGapBefore(dir, name, ancestor.name, ends[ancestor.timeline])
			if err != nil {
				return nil, err
			}
		}
		if hasGap {
			partial = append(partial, name)
		} else {
			ancestors[segment] = walFile{name, timeline}
		}
	}
	return partial, nil
}

// hasGapBefore applies isPartialCopy to two WAL segments in dir, up to a position. It returns false unless they contain that position.
func hasGapBefore(dir, name, original string, position int64) (bool, error) {
	var files []*os.File
	var size int64 // of a complete segment; one of the files may be truncated
	for _, n := range []string{name, original} {
		f, err := os.OpenFile(filepath.Join(dir, n), os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
		if errors.Is(err, unix.ELOOP) {
			return false, fmt.Errorf("%s is a symbolic link", filepath.Join(dir, n))
		}
		if err != nil {
			return false, err
		}
		defer f.Close()
		info, err := f.Stat()
		if err != nil {
			return false, err
		}
		if !info.Mode().IsRegular() {
			return false, fmt.Errorf("%s is not a regular file", f.Name())
		}
		files, size = append(files, f), max(size, info.Size())
	}
	if size == 0 || !strings.HasSuffix(name, fmt.Sprintf("%08X%08X", position>>32, int64(uint32(position))/size)) {
		return false, nil
	}
	return isPartialCopy(io.LimitReader(files[0], position%size), io.LimitReader(files[1], position%size))
}

// isPartialCopy reports whether file equals original, except that some of its bytes are still zero or missing. After a power failure,
// the zeros need not be at the end.
func isPartialCopy(file, original io.Reader) (hasGap bool, err error) {
	a, b := make([]byte, 64<<10), make([]byte, 64<<10)
	for {
		inFile, fileErr := readPadded(file, a)
		inOriginal, originalErr := readPadded(original, b)
		if err := errors.Join(fileErr, originalErr); err != nil {
			return false, err
		}
		if inFile == 0 && inOriginal == 0 {
			return hasGap, nil
		}
		if bytes.Equal(a, b) {
			continue
		}
		hasGap = true
		for i, x := range a {
			if x != 0 && x != b[i] {
				return false, nil
			}
		}
	}
}

// readPadded fills buf from r, and with zeros after the end of r. It returns the number of bytes that it has read.
func readPadded(r io.Reader, buf []byte) (int, error) {
	n, err := io.ReadFull(r, buf)
	clear(buf[n:])
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return n, nil
	}
	return n, err
}
