package machine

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

	"github.com/picket-ha/picket/consensus/atomicfile"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/lease"
	"github.com/picket-ha/picket/fencing/watchdog"
)

const (
	// drillResultFile holds the result of the last drill.
	drillResultFile = "watchdog-drill.json"
	// drillStampsFile is written during a drill, and read by the daemon of the next boot.
	drillStampsFile = "watchdog-drill.stamps"
	// drillStampInterval is the pause between two stamps. The time of the reset is known as exactly as that, or as the
	// slowest write.
	drillStampInterval = 50 * time.Millisecond
	// drillMaxTimeouts is how many timeouts a watchdog has to reset the machine.
	drillMaxTimeouts = 3
	// drillEarlyTolerance is how long before its timeout a watchdog may act: its driver counts in steps.
	drillEarlyTolerance = time.Second
	// maxStampsBytes bounds what is read of the stamps, in bytes: three times ten minutes of them.
	maxStampsBytes = 1 << 21
)

// drillResult is the result of a drill: the time from the last feed to the reset, or a failure.
type drillResult struct {
	Device   string        `json:"device"`
	Identity string        `json:"identity"`
	Timeout  time.Duration `json:"timeout"`
	// Measured is an upper bound, 0 if the machine was not reset. Error is its uncertainty: the longest pause
	// between two stamps.
	Measured time.Duration `json:"measured"`
	Error    time.Duration `json:"error,omitempty"`
	// At is when it began, by the node's wall clock, in ms since 1970.
	At int64 `json:"at,omitempty"`
	// Failed says that the machine was not reset within drillMaxTimeouts timeouts.
	Failed bool `json:"failed,omitempty"`
}

// measurementFor is the result for that device; zero if the drill was made with another one, or measured nothing.
func (d drillResult) measurementFor(c watchdog.Candidate) lease.Drill {
	if d.Measured <= 0 || d.Device != c.Path || d.Identity != c.Identity {
		return lease.Drill{}
	}
	return lease.Drill{Timeout: d.Timeout, Measured: d.Measured}
}

// hasFailedOn reports whether that device did not reset the machine when it was last drilled.
func (d drillResult) hasFailedOn(c watchdog.Candidate) bool {
	return d.Failed && d.Device == c.Path && d.Identity == c.Identity
}

// readDrillResult reads the last result. An unreadable one counts as none, and the margin applies.
func readDrillResult(dir string) drillResult {
	var d drillResult
	if b, err := os.ReadFile(filepath.Join(dir, drillResultFile)); err != nil || json.Unmarshal(b, &d) != nil {
		return drillResult{}
	}
	return d
}

// writeDrillResult stores the result for the next starts.
func writeDrillResult(dir string, d drillResult) error {
	b, err := json.Marshal(d)
	if err != nil {
		return err
	}
	return atomicfile.Write(filepath.Join(dir, drillResultFile), b, 0o600)
}

// stampHeader is the first line of the stamps. Each further line is a reading of CLOCK_BOOTTIME in nanoseconds.
type stampHeader struct {
	Boot       ids.Boot      `json:"boot"`
	Device     string        `json:"device"`
	Identity   string        `json:"identity"`
	Timeout    time.Duration `json:"timeout"`
	Pretimeout time.Duration `json:"pretimeout,omitempty"`
	// Fed is the reading right before the last feed.
	Fed time.Duration `json:"fed"`
	At  int64         `json:"at"`
}

// stampWriter writes the stamps of a drill. Each is on the disk before the next one begins.
type stampWriter struct{ f *os.File }

func newStampWriter(dir string) (*stampWriter, error) {
	f, err := os.OpenFile(filepath.Join(dir, drillStampsFile), os.O_CREATE|os.O_TRUNC|os.O_WRONLY|unix.O_DSYNC, 0o600)
	if err != nil {
		return nil, err
	}
	if err := atomicfile.SyncDir(dir); err != nil { // the name has to survive the reset, too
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

func removeStamps(dir string) error {
	err := os.Remove(filepath.Join(dir, drillStampsFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// readStamps returns what the stamps of an earlier boot prove. found is false if there are none, if they prove
// nothing, and if they are of this boot, whose daemon ended during the drill. why says which.
func readStamps(dir string, boot ids.Boot) (d drillResult, found bool, why string) {
	f, err := os.Open(filepath.Join(dir, drillStampsFile))
	if errors.Is(err, fs.ErrNotExist) {
		return drillResult{}, false, ""
	}
	if err != nil {
		return drillResult{}, false, err.Error()
	}
	defer f.Close()
	b, _ := io.ReadAll(io.LimitReader(f, maxStampsBytes)) // an unreadable end is cut off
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
		if !ok || err != nil || time.Duration(at) < last { // the last line may be incomplete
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
