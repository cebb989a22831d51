package watchdogs

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/fencing/watchdog"
	"github.com/picket-ha/picket/internal/atomicfile"
)

const (
	// drillResultFile holds the result of the last drill.
	drillResultFile = "watchdog-drill.json"
	// drillStampsFile holds the timestamps that are written during a drill. The daemon of the next boot reads
	// them.
	drillStampsFile = "watchdog-drill.stamps"
	// drillStampInterval is the time between two timestamps. The time of the reset is known to within this
	// interval or the slowest write, whichever is longer.
	drillStampInterval = 50 * time.Millisecond
	// drillMaxTimeouts is the number of timeouts within which a watchdog must reset the machine.
	drillMaxTimeouts = 3
	// drillEarlyTolerance is how long before its timeout a watchdog may fire, because its driver counts in
	// discrete steps.
	drillEarlyTolerance = time.Second
	// maxStampsBytes limits how much of drillStampsFile is read. It is enough for three timeouts of ten minutes
	// each.
	maxStampsBytes = 1 << 21
)

// drillResult is the result of a drill: either the time from the last feed to the reset, or a failure.
type drillResult struct {
	Device   string        `json:"device"`
	Identity string        `json:"identity"`
	Timeout  time.Duration `json:"timeout"`
	// Measured is an upper bound on the time until the reset, or 0 if the machine was not reset. Error is its
	// uncertainty, which is the longest gap between two timestamps.
	Measured time.Duration `json:"measured"`
	Error    time.Duration `json:"error,omitempty"`
	// At is the start of the drill on the node's wall clock, in Unix milliseconds.
	At int64 `json:"at,omitempty"`
	// Failed is true if the machine was not reset within drillMaxTimeouts timeouts.
	Failed bool `json:"failed,omitempty"`
}

// measurementFor returns the measurement for device c. The result is zero if the drill used a different device
// or measured nothing.
func (d drillResult) measurementFor(c watchdog.Candidate) lease.Drill {
	if d.Measured <= 0 || d.Device != c.Path || d.Identity != c.Identity {
		return lease.Drill{}
	}
	return lease.Drill{Timeout: d.Timeout, Measured: d.Measured}
}

// hasFailedOn reports whether the drill used device c and that device did not reset the machine.
func (d drillResult) hasFailedOn(c watchdog.Candidate) bool {
	return d.Failed && d.Device == c.Path && d.Identity == c.Identity
}

// readDrillResult reads the result of the last drill. An unreadable file counts as no result, so the watchdog
// margin applies instead.
func readDrillResult(dir string) drillResult {
	var d drillResult
	if b, err := os.ReadFile(filepath.Join(dir, drillResultFile)); err != nil || json.Unmarshal(b, &d) != nil {
		return drillResult{}
	}
	return d
}

// writeDrillResult stores a result for later starts of the daemon.
func writeDrillResult(dir string, d drillResult) error {
	b, err := json.Marshal(d)
	if err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(dir, drillResultFile), b, 0o600)
}

// stampHeader is the first line of drillStampsFile. Each following line is a CLOCK_BOOTTIME value in
// nanoseconds.
type stampHeader struct {
	Boot       ids.Boot      `json:"boot"`
	Device     string        `json:"device"`
	Identity   string        `json:"identity"`
	Timeout    time.Duration `json:"timeout"`
	Pretimeout time.Duration `json:"pretimeout,omitempty"`
	// Fed is the CLOCK_BOOTTIME value immediately before the last feed.
	Fed time.Duration `json:"fed"`
	At  int64         `json:"at"`
}

// stampWriter writes the timestamps of a drill. Each timestamp is on disk before the next write begins.
type stampWriter struct{ f *os.File }

func newStampWriter(dir string) (*stampWriter, error) {
	f, err := os.OpenFile(filepath.Join(dir, drillStampsFile), os.O_CREATE|os.O_TRUNC|os.O_WRONLY|unix.O_DSYNC, 0o600)
	if err != nil {
		return nil, err
	}
	if err := atomicfile.SyncDir(dir); err != nil { // The directory entry must survive the reset, too.
		f.Close()
		return nil, err
	}
	return &stampWriter{f}, nil
}

func (s *stampWriter) writeHeader(h stampHeader) error {
	b, err := json.Marshal(h)
	if err == nil {
		_, err = s.f.Write(append(b, '\n'))
	}
	return err
}

func (s *stampWriter) writeStamp(at time.Duration) error {
	_, err := s.f.Write(strconv.AppendInt(nil, int64(at), 10))
	if err == nil {
		_, err = s.f.Write([]byte{'\n'})
	}
	return err
}

func removeDrillStamps(dir string) error {
	err := os.Remove(filepath.Join(dir, drillStampsFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// drillResultFromStamps derives a drill result from the timestamps of an earlier boot. If there is no timestamp file,
// found is false and why is empty. If the timestamps prove nothing, found is false and why gives the reason.
// That includes timestamps from the current boot, which mean that the daemon exited during the drill.
func drillResultFromStamps(dir string, boot ids.Boot) (d drillResult, found bool, why string) {
	f, err := os.Open(filepath.Join(dir, drillStampsFile))
	if errors.Is(err, fs.ErrNotExist) {
		return drillResult{}, false, ""
	}
	if err != nil {
		return drillResult{}, false, err.Error()
	}
	defer f.Close()
	b, _ := io.ReadAll(io.LimitReader(f, maxStampsBytes)) // After a read error, use the part that was read.
	line, rest, ok := bytes.Cut(b, []byte{'\n'})
	var h stampHeader
	if !ok || json.Unmarshal(line, &h) != nil || h.Timeout <= 0 {
		return drillResult{}, false, "the drill ended before it recorded any timestamps"
	}
	if h.Boot == boot {
		return drillResult{}, false, "the daemon exited during the drill"
	}
	last, gap := h.Fed, time.Duration(0)
	for {
		line, rest, ok = bytes.Cut(rest, []byte{'\n'})
		at, err := strconv.ParseInt(string(line), 10, 64)
		if !ok || err != nil || time.Duration(at) < last { // The last line may be incomplete.
			break
		}
		last, gap = time.Duration(at), max(gap, time.Duration(at)-last)
	}
	d = drillResult{
		Device:   h.Device,
		Identity: h.Identity,
		Timeout:  h.Timeout,
		Measured: last - h.Fed + max(gap, drillStampInterval),
		Error:    max(gap, drillStampInterval),
		At:       h.At,
	}
	if soonest := h.Timeout - h.Pretimeout - drillEarlyTolerance; d.Measured < soonest {
		return drillResult{}, false, fmt.Sprintf("the machine was reset %v after the last feed, before the timeout of %v, so the watchdog did not cause the reset",
			d.Measured.Round(time.Millisecond), h.Timeout)
	}
	return d, true, ""
}
