package postgresql

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/lazyregexp"
)

// walFile identifies a WAL segment or, if segment is historySegment, the history file of a timeline.
type walFile struct{ timeline, segment int64 }

const historySegment = -1

var walFileName = lazyregexp.New(`^([0-9A-F]{8})(?:\.history|([0-9A-F]{8})([0-9A-F]{8}))$`)

func historyFileName(timeline int64) string { return fmt.Sprintf("%08X.history", timeline) }

// spans is a set of numbers, as sorted and disjoint half-open intervals.
type spans [][2]int64

// maxSpans keeps an archiveLedger within the size of an attribute.
const maxSpans = 16

func (s spans) contains(n int64) bool {
	return slices.ContainsFunc(s, func(x [2]int64) bool { return x[0] <= n && n < x[1] })
}

func (s spans) without(from, to int64) (out spans) {
	if from >= to {
		return s
	}
	for _, x := range s {
		for _, part := range (spans{{x[0], min(x[1], from)}, {max(x[0], to), x[1]}}) {
			if part[0] < part[1] {
				out = append(out, part)
			}
		}
	}
	return out
}

func (s spans) with(from, to int64) spans {
	if from >= to {
		return s
	}
	out := append(s.without(from, to), [2]int64{from, to})
	slices.SortFunc(out, func(a, b [2]int64) int { return cmp.Compare(a[0], b[0]) })
	return out.compact()
}

// compact joins adjacent intervals. Beyond maxSpans, it also joins the last ones, so the set can only grow.
func (s spans) compact() (out spans) {
	for _, x := range s {
		if n := len(out); n == maxSpans || n > 0 && out[n-1][1] == x[0] {
			out[n-1][1] = x[1]
		} else {
			out = append(out, x)
		}
	}
	return out
}

// archiveAttribute holds the archiveLedger.
const archiveAttribute = "archive"

// archiveLedger records in the Raft log how far the WAL has been archived. Every file before NextSegment and NextHistory
// is in the archive or is listed as missing. The archiver of the primary of Timeline is responsible for the rest.
type archiveLedger struct {
	// System is "" if the database does not archive.
	System      string `json:"system,omitempty"`
	SegmentSize int64  `json:"segment_size,omitempty"`
	archiveProgress
	MissingSegments  spans `json:"missing_segments,omitempty"`
	MissingHistories spans `json:"missing_histories,omitempty"`
}

// archiveProgress holds the first segment and the first history file that the primary of a timeline has not archived.
type archiveProgress struct {
	Timeline int64 `json:"timeline,omitempty"`
	// Creator is the epoch that created the timeline, or 0 if that is unknown.
	Creator     ids.Epoch `json:"creator,omitempty"`
	NextSegment int64     `json:"next_segment,omitempty"`
	NextHistory int64     `json:"next_history,omitempty"`
}

// walHistory holds the results of readTimelineHistory, and replicaRecord.Made.
type walHistory struct {
	newest int64
	ends   map[int64]int64
	made   map[int64]ids.Epoch
}

func (l archiveLedger) parse(name string) (walFile, bool) {
	m := walFileName.FindStringSubmatch(name)
	if m == nil || l.SegmentSize <= 0 {
		return walFile{}, false
	}
	hex := func(s string) int64 { n, _ := strconv.ParseInt(s, 16, 64); return n }
	if m[2] == "" {
		return walFile{hex(m[1]), historySegment}, true
	}
	return walFile{hex(m[1]), hex(m[2])*(1<<32/l.SegmentSize) + hex(m[3])}, true
}

func (l archiveLedger) name(f walFile) string {
	if f.segment == historySegment {
		return historyFileName(f.timeline)
	}
	position := f.segment * l.SegmentSize
	return fmt.Sprintf("%08X%08X%08X", f.timeline, position>>32, position%(1<<32)/l.SegmentSize)
}

// fileOf returns the file from which a recovery reads a segment. The segment in which a timeline ends is read from the next
// timeline, so no recovery needs a .partial file.
func (l archiveLedger) fileOf(segment int64, h walHistory) walFile {
	return walFile{timelineAt((segment+1)*l.SegmentSize, h.newest, h.ends), segment}
}

// firstSegment returns the segment in which a timeline begins.
func (l archiveLedger) firstSegment(timeline int64, h walHistory) (segment int64) {
	for ancestor, end := range h.ends {
		if ancestor < timeline {
			segment = max(segment, end/l.SegmentSize)
		}
	}
	return segment
}

func (l archiveLedger) hasGap() bool { return len(l.MissingSegments)+len(l.MissingHistories) > 0 }

// mayLack reports whether a file is missing, or would be if the primary failed now.
func (l archiveLedger) mayLack(f walFile) bool {
	if f.segment == historySegment {
		return f.timeline >= l.NextHistory || l.MissingHistories.contains(f.timeline)
	}
	return f.segment >= l.NextSegment || f.timeline > l.Timeline || l.MissingSegments.contains(f.segment)
}

// advance records the state of a primary that writes the segment current, and whose archiver has the given files left. On a
// new timeline, everything that earlier primaries were not known to have archived becomes missing.
func (l *archiveLedger) advance(h walHistory, current int64, waiting []walFile) {
	if l.Timeline != 0 && (l.Timeline != h.newest || l.Creator != h.made[h.newest]) {
		first := l.firstSegment(h.newest, h)
		if h.made[1] != 0 && h.made[1] == h.made[h.newest] { // Recovered data was adopted, whose WAL came from the archive.
			l.NextSegment, l.NextHistory = first, h.newest
		}
		l.MissingSegments = l.MissingSegments.with(l.NextSegment, first).without(first, 1<<62)
		var histories spans
		for _, timeline := range slices.Sorted(maps.Keys(h.ends)) {
			if timeline > 1 && l.mayLack(walFile{timeline, historySegment}) {
				histories = histories.with(timeline, timeline+1)
			}
		}
		l.MissingHistories = histories
	}
	l.archiveProgress = archiveProgress{h.newest, h.made[h.newest], current, h.newest + 1}
	for _, f := range waiting {
		l.awaitArchiver(f)
	}
}

// awaitArchiver notes that the archiver has yet to archive a file.
func (p *archiveProgress) awaitArchiver(f walFile) {
	if f.segment == historySegment {
		p.NextHistory = min(p.NextHistory, f.timeline)
	} else {
		p.NextSegment = min(p.NextSegment, f.segment)
	}
}

// confirm removes a file from the missing ones.
func (l *archiveLedger) confirm(f walFile) {
	if f.segment == historySegment {
		l.MissingHistories = l.MissingHistories.without(f.timeline, f.timeline+1).compact()
	} else {
		l.MissingSegments = l.MissingSegments.without(f.segment, f.segment+1).compact()
	}
}

// confirmReceipt removes the files that a former primary has archived from the missing ones, if they belong to the history h.
func (l *archiveLedger) confirmReceipt(r archiveProgress, h walHistory) {
	end, ancestor := h.ends[r.Timeline]
	if !ancestor || r.Creator != 0 && r.Creator != h.made[r.Timeline] {
		return
	}
	from, to := l.firstSegment(r.Timeline, h), min(r.NextSegment, end/l.SegmentSize)
	if l.MissingSegments = l.MissingSegments.without(from, to).compact(); r.NextHistory > r.Timeline {
		l.confirm(walFile{r.Timeline, historySegment})
	}
}

// missingFiles yields the missing files, history files first.
func (l archiveLedger) missingFiles(h walHistory) iter.Seq[walFile] {
	return func(yield func(walFile) bool) {
		for i, x := range slices.Concat(l.MissingHistories, l.MissingSegments) {
			for n := x[0]; n < x[1]; n++ {
				f := walFile{n, historySegment}
				if i >= len(l.MissingHistories) {
					f = l.fileOf(n, h)
				}
				if !yield(f) {
					return
				}
			}
		}
	}
}

// describeGap names the missing files.
func (l archiveLedger) describeGap(h walHistory) string {
	var parts []string
	add := func(first, last walFile) {
		parts = append(parts, strings.Join(slices.Compact([]string{l.name(first), l.name(last)}), " to "))
	}
	for _, x := range l.MissingHistories {
		add(walFile{x[0], historySegment}, walFile{x[1] - 1, historySegment})
	}
	for _, x := range l.MissingSegments {
		add(l.fileOf(x[0], h), l.fileOf(x[1]-1, h))
	}
	return strings.Join(parts, ", ")
}
