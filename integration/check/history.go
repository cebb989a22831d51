package check

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"sync"
	"time"
)

// maxLine is the maximum length of a record line in bytes.
const maxLine = 1 << 20

// History holds the records of all streams of a run, sorted by time.
type History struct {
	Records []Record
	// MACs maps hardware addresses to node names. Reports show an unknown address as it is.
	MACs map[string]string
}

// Load reads every stream in a record directory. It treats a missing file as an empty stream and skips a
// malformed last line, which a killed harness may leave. Any other malformed line causes an error that names
// the file and the line.
func Load(dir string) (History, error) { return NewReader(dir).Read() }

// Reader reads a growing record directory incrementally, parsing each line once. It is safe for concurrent use.
type Reader struct {
	dir string

	mu        sync.Mutex
	records   []Record // sorted by time
	positions map[Stream]filePosition
}

// filePosition is how far a stream's file has been read.
type filePosition struct {
	offset int64
	lines  int
}

// NewReader returns a Reader that starts at the beginning of the files in dir.
func NewReader(dir string) *Reader { return &Reader{dir: dir, positions: map[Stream]filePosition{}} }

// Read returns all records written so far, like Load. Later calls do not modify the returned history.
func (r *Reader) Read() (History, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var more History
	now := map[Stream]filePosition{}
	for _, s := range Streams() {
		at := r.positions[s]
		recs, err := loadStream(filepath.Join(r.dir, string(s)+".jsonl"), s, &at)
		if err != nil {
			return History{}, err
		}
		now[s] = at
		more.Records = append(more.Records, recs...)
	}
	r.positions = now
	more.sort()
	// The streams are flushed at different times, so a new record may belong before records that have already
	// been read.
	if len(more.Records) > 0 {
		from := sort.Search(len(r.records), func(i int) bool { return r.records[i].T >= more.Records[0].T })
		tail := History{Records: append(slices.Clone(r.records[from:]), more.Records...)}
		tail.sort()
		r.records = append(r.records[:from], tail.Records...)
	}
	return History{Records: slices.Clone(r.records)}, nil
}

// loadStream reads the records after pos and advances pos past them.
func loadStream(path string, s Stream, pos *filePosition) ([]Record, error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the %s record: %w", s, err)
	}
	defer f.Close()
	if _, err := f.Seek(pos.offset, io.SeekStart); err != nil {
		return nil, fmt.Errorf("read the %s record: %w", s, err)
	}
	sc := bufio.NewScanner(f)
	sc.Buffer(make([]byte, 0, 64<<10), maxLine)
	var out []Record
	var parseErr error
	for n := pos.lines + 1; sc.Scan(); n++ {
		if parseErr != nil {
			return nil, parseErr // the malformed line was not the last one
		}
		var r Record
		if err := json.Unmarshal(sc.Bytes(), &r); err != nil {
			parseErr = fmt.Errorf("%s:%d: not a record: %w", path, n, err)
			continue
		}
		if r.Stream != s {
			return nil, fmt.Errorf("%s:%d: a record of stream %q in the file of %q", path, n, r.Stream, s)
		}
		out = append(out, r)
		pos.offset, pos.lines = pos.offset+int64(len(sc.Bytes()))+1, n
	}
	if err := sc.Err(); err != nil {
		return nil, fmt.Errorf("read the %s record: %w", s, err)
	}
	return out, nil
}

// sort orders the records by time, and those with equal times by Seq.
func (h *History) sort() {
	sort.SliceStable(h.Records, func(i, j int) bool {
		a, b := h.Records[i], h.Records[j]
		if a.T != b.T {
			return a.T < b.T
		}
		return a.Seq < b.Seq
	})
}

// Window returns the records with from <= T <= to. A bound of zero means no limit.
func (h History) Window(from, to int64) History {
	out := History{MACs: h.MACs}
	for _, r := range h.Records {
		if (from == 0 || r.T >= from) && (to == 0 || r.T <= to) {
			out.Records = append(out.Records, r)
		}
	}
	return out
}

// recordsOfStream returns the records of one stream.
func (h History) recordsOfStream(s Stream) []Record {
	var out []Record
	for _, r := range h.Records {
		if r.Stream == s {
			out = append(out, r)
		}
	}
	return out
}

// nodeForMAC returns the name of the node that has the hardware address, or the address itself if it is
// unknown.
func (h History) nodeForMAC(mac string) string {
	if n := h.MACs[mac]; n != "" {
		return n
	}
	return mac
}

// Gap is the longest period within a window during which the client received no reply.
type Gap struct {
	// Start and End are the harness times of the replies before and after the gap. If there is no such reply,
	// the edge of the window is used.
	Start, End int64
	// Replies is the number of replies in the whole window.
	Replies int
	// Open is true if the gap lasted until the end of the window.
	Open bool
}

// Length returns the duration of the gap. Even without a failure, it is about one probe interval.
func (g Gap) Length() time.Duration { return time.Duration(g.End - g.Start) }

// ErrNotObserved indicates that an observer recorded nothing, so no conclusion is possible.
var ErrNotObserved = errors.New("not observed")

// WatchedSince returns the time of the echo prober's first record for vip, or 0 if there is none.
func (h History) WatchedSince(vip string) int64 {
	for _, r := range h.Records {
		if r.Stream == StreamEcho && r.VIP == vip {
			return r.T
		}
	}
	return 0
}

// LongestLoss returns the longest time between from and to in which vip answered none of the requests, which were sent once per
// interval. Unlike a gap between replies, it does not grow when a busy machine delays the prober, which then sends no requests.
// It includes only losses that a later reply has ended.
func (h History) LongestLoss(vip string, from, to int64, interval time.Duration) (longest time.Duration) {
	var answered uint64
	for _, r := range h.Records {
		if r.Stream != StreamEcho || r.Kind != KindReply || r.VIP != vip {
			continue
		}
		if r.T >= from && r.T <= to && r.N > answered {
			longest = max(longest, min(time.Duration(r.N-answered-1)*interval, time.Duration(r.T-from)))
		}
		answered = r.N
	}
	return longest
}

// LongestOutage returns the longest gap between successive echo replies from vip between the harness times from and
// to. If the prober was not running in that window, the error wraps ErrNotObserved, because missing
// observations are not an outage.
func (h History) LongestOutage(vip string, from, to int64) (Gap, error) {
	g := Gap{Start: from, End: from}
	last, tallies := from, 0
	for _, r := range h.Records {
		if r.Stream != StreamEcho || r.VIP != vip || r.T < from || r.T > to {
			continue
		}
		if r.Kind == KindTally {
			tallies++
			continue
		}
		g.Replies++
		if r.T-last > g.End-g.Start {
			g.Start, g.End = last, r.T
		}
		last = r.T
	}
	if to-last > g.End-g.Start {
		g.Start, g.End, g.Open = last, to, true
	}
	if tallies == 0 && g.Replies == 0 {
		return Gap{}, fmt.Errorf("the outage of %s: the echo prober recorded nothing in that window: %w", vip, ErrNotObserved)
	}
	return g, nil
}
