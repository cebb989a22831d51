package postgresql

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/picket-ha/picket/resources/process"
)

// controlData holds the output of pg_controldata.
type controlData struct {
	raw                           []byte
	system, state                 string
	checkpoint, minRecoveryEnd    int64
	timeline, minRecoveryTimeline int64
	walPageSize, segmentSize      int64
	rewindable, hadUserObjects    bool
	limits                        settings
}

// isShutDown reports whether a primary's clean shutdown wrote the latest checkpoint, which then follows all commits.
func (c controlData) isShutDown() bool { return c.state == "shut down" }

// firstUserOID is the lowest object identifier that initdb does not assign.
const firstUserOID = 16384

var errControlDamaged = errors.New("is damaged or belongs to another PostgreSQL version")

// refreshControlData runs pg_controldata if pg_control has changed. It retries after a warning, because the server may
// have been writing the file.
func (s *diskState) refreshControlData(ctx context.Context) error {
	for try := 1; ; try++ {
		raw, err := readFileIn(s.dataDir, "global/pg_control")
		if err != nil || raw == "" {
			s.control = controlData{}
			return err
		}
		if bytes.Equal([]byte(raw), s.control.raw) {
			return nil
		}
		job := process.Job{Resource: s.id, Action: "pg_controldata"}
		out, err := s.runProgram(ctx, job, asPostgres(s.programPath("pg_controldata"), s.dataDir)...)
		if err = cmp.Or(err, exitError(job, out)); err != nil {
			return err
		}
		// The warning is on standard output up to version 16, and on standard error in later versions.
		if !strings.Contains(out.Stdout, "WARNING") && !strings.Contains(out.Stderr, "pg_controldata: warning:") {
			parsed := parseControl(out.Stdout)
			if parsed.system == "" { // The directory would otherwise count as containing no database.
				return fmt.Errorf("%s has printed no system identifier; reinstall its package", s.programPath("pg_controldata"))
			}
			s.control = parsed
			s.control.raw = []byte(raw)
			return nil
		}
		if try == 3 {
			return fmt.Errorf("%s/global/pg_control %w", s.dataDir, errControlDamaged)
		}
	}
}

// The position and two values of ControlFileData.state (pg_control.h).
const controlStateOffset, inCrashRecovery, inArchiveRecovery = 16, 4, 5

// hasEnteredRecovery reports whether pg_control shows a recovery now. A crashed primary that is starting as a standby may have become
// ready since s.control was read.
func (s *diskState) hasEnteredRecovery() bool {
	raw := []byte(s.dataFile("global/pg_control"))
	if len(raw) < controlStateOffset+4 {
		return false
	}
	current := binary.NativeEndian.Uint32(raw[controlStateOffset:])
	return current == inCrashRecovery || current == inArchiveRecovery
}

// parseFields parses lines of the form "name: value".
func parseFields(out string) map[string]string {
	f := map[string]string{}
	for line := range strings.Lines(out) {
		name, value, _ := strings.Cut(line, ":")
		f[name] = strings.TrimSpace(value)
	}
	return f
}

func parseControl(out string) controlData {
	f := parseFields(out)
	return controlData{
		system:              f["Database system identifier"],
		state:               f["Database cluster state"],
		checkpoint:          parseLSN(f["Latest checkpoint location"]),
		minRecoveryEnd:      parseLSN(f["Minimum recovery ending location"]),
		timeline:            parseInt(f["Latest checkpoint's TimeLineID"]),
		minRecoveryTimeline: parseInt(f["Min recovery ending loc's timeline"]),
		walPageSize:         parseInt(f["WAL block size"]),
		segmentSize:         parseInt(f["Bytes per WAL segment"]),
		rewindable:          f["wal_log_hints setting"] == "on" || parseInt(f["Data page checksum version"]) != 0,
		hadUserObjects:      parseInt(f["Latest checkpoint's NextOID"]) >= firstUserOID,
		limits: settings{
			"max_connections":           f["max_connections setting"],
			"max_locks_per_transaction": f["max_locks_per_xact setting"],
			"max_prepared_transactions": f["max_prepared_xacts setting"],
			"max_wal_senders":           f["max_wal_senders setting"],
			"max_worker_processes":      f["max_worker_processes setting"],
		},
	}
}

// lacksCheckpointWAL reports whether the checkpoint record at which recovery would begin cannot be read. The server's own
// message about that may be in any language.
func (s *diskState) lacksCheckpointWAL(ctx context.Context) bool {
	position, timeline := s.control.checkpoint, s.control.timeline
	if label, _ := readFileIn(s.dataDir, "backup_label"); label != "" {
		f := parseFields(label)
		position, timeline = parseLSN(f["CHECKPOINT LOCATION"]), cmp.Or(parseInt(f["START TIMELINE"]), timeline)
	}
	if !exists(s.programPath("pg_waldump")) {
		return s.lacksSegment(position)
	}
	// The record may be in the file of any later timeline, because a new timeline begins with a copy of the last file.
	newest, _ := s.readTimelineHistory()
	for _, t := range slices.Compact([]int64{timeline, newest}) {
		out, err := s.runProgram(ctx, process.Job{Resource: s.id, Action: "pg_waldump"}, asPostgres(s.programPath("pg_waldump"), "--limit=1",
			"--path="+s.dataDir+"/pg_wal", fmt.Sprint("--timeline=", t), "--start="+formatLSN(position))...)
		if err != nil || out.Code != 1 || !strings.Contains(out.Stderr, "pg_waldump: ") || strings.Contains(out.Stderr, "Permission denied") {
			return false
		}
	}
	return true
}

// lacksSegment reports whether pg_wal certainly has no file of any timeline for a position.
func (s *diskState) lacksSegment(position int64) bool {
	entries, err := os.ReadDir(s.walDir())
	names := archiveLedger{SegmentSize: s.control.segmentSize}
	return err == nil && names.SegmentSize > 0 && !slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		f, ok := names.parse(e.Name())
		return ok && f.segment == position/names.SegmentSize
	})
}

func formatLSN(position int64) string { return fmt.Sprintf("%X/%X", position>>32, uint32(position)) }

func parseLSN(s string) int64 {
	var high, low int64
	_, _ = fmt.Sscanf(s, "%X/%X", &high, &low) // An invalid position yields 0.
	return high<<32 | low
}

// readTimelineHistory returns the newest timeline that the data directory has a history file for, and the
// position at which each of its ancestors ended.
func (s *diskState) readTimelineHistory() (newest int64, ends map[int64]int64) {
	newest, ends = 1, map[int64]int64{}
	list, _ := fs.Glob(os.DirFS(s.dataDir), "pg_wal/????????.history")
	if len(list) == 0 {
		return newest, ends
	}
	name := filepath.Base(list[len(list)-1])
	newest, _ = strconv.ParseInt(name[:8], 16, 64)
	text, _ := readFileIn(filepath.Join(s.dataDir, "pg_wal"), name)
	for line := range strings.Lines(text) {
		if f := strings.Fields(line); len(f) >= 2 && parseInt(f[0]) > 0 {
			// A recovery that stops before it has reached its target timeline still lists that timeline's whole history,
			// so a later line can take back the end of an earlier one.
			end := parseLSN(f[1])
			for earlier := range ends {
				ends[earlier] = min(ends[earlier], end)
			}
			ends[parseInt(f[0])] = end
		}
	}
	return newest, ends
}

// timelineAt returns the timeline of the WAL just before a position, given the results of readTimelineHistory.
// pg_control is not suitable for this, because a standby updates it only at restartpoints.
func timelineAt(position, newest int64, ends map[int64]int64) int64 {
	for timeline, end := range ends {
		if position <= end {
			newest = min(newest, timeline)
		}
	}
	return newest
}
