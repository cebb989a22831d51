package postgresql

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"os/user"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/atomicfile"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kind"
)

// The files that picket keeps under /etc/postgresql/VERSION/NAME.
const (
	confFile     = "conf.d/zz-picket.conf"
	passwordFile = "picket.pgpass"
	// unfinishedFile exists while the data directory is being replaced and is not a valid database. It sets an
	// unknown parameter, which keeps the server from starting.
	unfinishedFile = "conf.d/zz-picket-unfinished.conf"
	unfinishedText = "picket_has_not_finished_this_copy = on\n"
)

// instanceConfig holds the immutable configuration of a resource.
type instanceConfig struct {
	options
	id        ids.Resource
	node      kind.Node
	configDir string
}

func newInstanceConfig(c state.ResourceConfig, on kind.Node) (instanceConfig, error) {
	p := instanceConfig{id: c.ID, node: on}
	err := c.Other.DecodeOptions(&p.options)
	p.configDir = fmt.Sprintf("/etc/postgresql/%d/%s", p.Version, p.Name)
	return p, err
}

// Describe returns a description of the resource for use in messages.
func (p instanceConfig) Describe() string { return fmt.Sprintf("PostgreSQL %d/%s", p.Version, p.Name) }

func (p instanceConfig) programPath(name string) string {
	return fmt.Sprintf("/usr/lib/postgresql/%d/bin/%s", p.Version, name)
}

// diskState is a snapshot of the instance's configuration files, control data and replica record. Background
// tasks work on their own copy.
type diskState struct {
	instanceConfig
	localSettings settings // from the node's files, excluding confFile
	dataDir       string   // "" if the node has no such PostgreSQL cluster
	control       controlData
	rec           replicaRecord
}

// replicaRecord is what a node persists about its replica. It is stored outside the data directory, which
// someone may empty or replace.
type replicaRecord struct {
	// System is the database system identifier. It is "" until picket has taken over this node's database or
	// initialized a replica.
	System string `json:"system"`
	// Checkpoint is the latest checkpoint position seen in pg_control.
	Checkpoint int64 `json:"checkpoint"`
	// Accepted is the last value of resources.View.Accepted that this node has processed.
	Accepted uint64 `json:"accepted"`
	// Epoch is the epoch of the primary that this replica last followed, or in which it was the primary itself.
	Epoch ids.Epoch `json:"epoch"`
	// Made maps each timeline to the epoch that created it.
	Made map[int64]ids.Epoch `json:"made"`
	// Promoted is set if the server may be a primary, or may be about to become one.
	Promoted bool `json:"promoted"`
	// HandingOver is set once a demotion has begun that must end with handOver.
	HandingOver bool `json:"handing_over,omitempty"`
	// Settings holds the primary's values of limitDefaults and inheritedSettings.
	Settings settings `json:"settings"`
	// WAL is the target of pg_wal if that is a symbolic link. It is saved because an in-place reinitialization
	// deletes the link.
	WAL string `json:"wal,omitempty"`
}

func (p instanceConfig) recordFile() string {
	return filepath.Join(p.node.StateDir, fmt.Sprintf("postgresql-%d-%s.json", p.Version, p.Name))
}

func decodeJSON[T any](b []byte) (v T, err error) {
	err = json.Unmarshal(b, &v)
	return v, err
}

// updateRecord applies change to the record, and returns once the result is on disk. On an error, the record in
// memory is unchanged.
func (s *diskState) updateRecord(change func(*replicaRecord)) error {
	r := s.rec
	r.Made = maps.Clone(r.Made)
	if change(&r); reflect.DeepEqual(r, s.rec) {
		return nil
	}
	b, err := json.Marshal(r)
	if err == nil {
		err = atomicfile.Write(s.recordFile(), b, 0o600)
	}
	if err == nil {
		s.rec = r
	}
	return err
}

// errRecordUnreadable means that the record exists but cannot be read, so it is unknown whether picket manages
// the server.
var errRecordUnreadable = errors.New("cannot be read")

// load reads the record, the configuration files and the control data. Most of these files belong to the user
// postgres, so load follows no symbolic link that leads out of their directory.
func (s *diskState) load(ctx context.Context) error {
	b, err := os.ReadFile(s.recordFile())
	if s.rec = (replicaRecord{}); err == nil {
		s.rec, err = decodeJSON[replicaRecord](b)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s %w: %w", s.recordFile(), errRecordUnreadable, err)
	}
	text, err := readFileIn(s.configDir, "postgresql.conf")
	if err != nil || text == "" {
		s.dataDir, s.control = "", controlData{}
		return err
	}
	own := settings{}.parse(text)
	if dir := own["include_dir"]; filepath.Base(dir) != "conf.d" {
		return fmt.Errorf("%s/postgresql.conf does not include conf.d: add the line include_dir = 'conf.d' at the end of the file", s.configDir)
	}
	more, _ := fs.Glob(os.DirFS(s.configDir), "conf.d/[^.]*.conf")
	for _, name := range more {
		if text, err = readFileIn(s.configDir, name); err != nil {
			return err
		} else if name != confFile {
			own.parse(text)
		}
	}
	data := own["data_directory"]
	if !filepath.IsAbs(data) {
		return fmt.Errorf("%s/postgresql.conf does not set data_directory: run 'pg_conftool %d %s set data_directory DIR'",
			s.configDir, s.Version, s.Name)
	}
	real, _ := filepath.EvalSymlinks(data)
	s.dataDir = cmp.Or(real, filepath.Clean(data))
	text, _ = readFileIn(s.dataDir, "postgresql.auto.conf")
	s.localSettings = own.parse(text)
	return s.readControl(ctx)
}

// readFileIn returns the contents of a file under dir, or "" if the file does not exist. It follows no symbolic
// link that leads out of dir.
func readFileIn(dir, name string) (string, error) {
	f, err := os.OpenInRoot(dir, name)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("in %s: %w", dir, err)
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, 16<<20))
	return string(b), err
}

// chownToPostgres makes the user postgres the owner of a file.
func chownToPostgres(path string) error {
	u, err := user.Lookup("postgres")
	if err != nil {
		return err
	}
	return os.Lchown(path, int(parseInt(u.Uid)), int(parseInt(u.Gid)))
}

// writeFileIn atomically and durably replaces a file under dir with one that the user postgres owns, unless the
// file already has the given text. It reports whether the file needed to change.
func writeFileIn(dir, name, text string, mode os.FileMode) (bool, error) {
	path := filepath.Join(dir, name)
	if old, err := readFileIn(dir, name); err != nil || old == text && exists(path) {
		return false, err
	}
	next := path + ".picket"
	err := atomicfile.Write(next, []byte(text), mode)
	if err == nil {
		err = chownToPostgres(next)
	}
	if err == nil {
		err = os.Rename(next, path)
	}
	if err == nil {
		err = atomicfile.SyncDir(filepath.Dir(path))
	}
	return true, err
}

// controlData holds the output of pg_controldata.
type controlData struct {
	raw                           []byte
	system, state                 string
	checkpoint, minRecoveryEnd    int64
	timeline, minRecoveryTimeline int64
	rewindable, hadUserObjects    bool
	limits                        settings
}

// firstUserOID is the lowest object identifier that initdb does not assign.
const firstUserOID = 16384

// readControl runs pg_controldata if pg_control has changed. It retries after a warning, because the server may
// have been writing the file.
func (s *diskState) readControl(ctx context.Context) error {
	for try := 1; ; try++ {
		raw, err := readFileIn(s.dataDir, "global/pg_control")
		if err != nil || raw == "" {
			s.control = controlData{}
			return err
		}
		if bytes.Equal([]byte(raw), s.control.raw) {
			return nil
		}
		out, err := s.runAsPostgres(ctx, s.id, s.programPath("pg_controldata"), s.dataDir)
		if err != nil {
			return err
		}
		if !strings.Contains(out, "WARNING") {
			s.control = parseControl(out)
			s.control.raw = []byte(raw)
			return nil
		}
		if try == 3 {
			return fmt.Errorf("%s/global/pg_control is damaged or belongs to another PostgreSQL version: "+
				"to reinitialize the replica, empty %[1]s", s.dataDir)
		}
	}
}

func parseControl(out string) controlData {
	f := map[string]string{}
	for line := range strings.Lines(out) {
		name, value, _ := strings.Cut(line, ":")
		f[name] = strings.TrimSpace(value)
	}
	return controlData{
		system:              f["Database system identifier"],
		state:               f["Database cluster state"],
		checkpoint:          parseLSN(f["Latest checkpoint location"]),
		minRecoveryEnd:      parseLSN(f["Minimum recovery ending location"]),
		timeline:            parseInt(f["Latest checkpoint's TimeLineID"]),
		minRecoveryTimeline: parseInt(f["Min recovery ending loc's timeline"]),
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

func parseLSN(s string) int64 {
	var high, low int64
	_, _ = fmt.Sscanf(s, "%X/%X", &high, &low) // An invalid position yields 0.
	return high<<32 | low
}

// isEmpty reports whether the data directory contains at most what initdb creates, with no further database,
// table or other relation.
func (s *diskState) isEmpty() bool {
	if s.control.system == "" {
		list, _ := os.ReadDir(s.dataDir)
		return len(list) == 0 || len(list) == 1 && list[0].Name() == "lost+found"
	}
	for _, pattern := range []string{"base/*", "base/*/*", "pg_tblspc/*"} {
		list, _ := fs.Glob(os.DirFS(s.dataDir), pattern)
		for _, name := range list {
			if parseInt(filepath.Base(name)) >= firstUserOID {
				return false
			}
		}
	}
	return true
}

// isManaged reports whether the data directory contains the database that picket has recorded for it.
func (s *diskState) isManaged() bool { return s.rec.System != "" && s.rec.System == s.control.system }

// dataLossReason explains why the data directory does not contain the replica that picket last recorded. It
// returns "" if it does.
func (s *diskState) dataLossReason() string {
	switch {
	case exists(filepath.Join(s.configDir, unfinishedFile)):
		return "a rewind or reinitialization of the replica did not finish"
	case s.control.system == "":
		return cmp.Or(s.dataDir, s.configDir) + " contains no database"
	case !s.isManaged():
		return s.dataDir + " contains a different database"
	case s.control.checkpoint < s.rec.Checkpoint:
		return s.dataDir + " contains older data than picket last recorded"
	}
	return ""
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
			ends[parseInt(f[0])] = parseLSN(f[1])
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

// diskSpace returns the total and free bytes of the file system that contains dir, or zeros if they are
// unknown.
func diskSpace(dir string) (size, free int64) {
	var st unix.Statfs_t
	if unix.Statfs(dir, &st) != nil {
		return 0, 0
	}
	return int64(st.Blocks) * int64(st.Bsize), int64(st.Bavail) * int64(st.Bsize)
}

// roleConfig holds the configuration that differs between a primary and a standby.
type roleConfig struct {
	syncStandbys []ids.Node
	// upstream is the value of primary_conninfo.
	upstream     string
	primaryRules map[string][]string // by file name; nil keeps the rules copied earlier
}

// writeConfig writes the server's configuration files for a role, and reports whether any of them changed. It
// removes the settings from postgresql.auto.conf that would override picket's.
func (s *diskState) writeConfig(v resources.View, r roleConfig) (changed bool, err error) {
	size, _ := diskSpace(s.dataDir)
	set := requiredSettings(s.localSettings, s.rec.Settings, s.control.limits, s.MaxLoss, size)
	set["primary_conninfo"], set["primary_slot_name"] = r.upstream, slotName(v.Self)
	if set["synchronous_standby_names"] = ""; s.MaxLoss == 0 {
		set["synchronous_standby_names"] = formatStandbyNames(r.syncStandbys)
	}
	edit := func(dir, name string, mode os.FileMode, change func(string) string) {
		old, e := readFileIn(dir, name)
		if did := false; e == nil {
			did, e = writeFileIn(dir, name, change(old), mode)
			changed = changed || did
		}
		err = cmp.Or(err, e)
	}
	edit(s.configDir, confFile, 0o644, func(string) string { return set.format() })
	edit(s.configDir, "start.conf", 0o644, func(string) string { return "# picket starts this cluster.\nmanual\n" })
	edit(s.dataDir, "postgresql.auto.conf", 0o600, set.removeFrom)
	for name, own := range ownAccessRules(v) {
		edit(s.configDir, name, 0o640, func(old string) string { return mergeRules(old, own, r.primaryRules[name]) })
	}
	return changed, err
}

// markStandby creates standby.signal, so that the server starts as a standby from now on.
func (s *diskState) markStandby() error {
	_, err := writeFileIn(s.dataDir, "standby.signal", "", 0o600)
	return err
}

const passwordPrefix = "*:*:*:" + remoteRole + ":"

func (p instanceConfig) readPassword() (string, error) {
	text, err := readFileIn(p.configDir, passwordFile)
	return strings.TrimSpace(strings.TrimPrefix(text, passwordPrefix)), err
}

func (p instanceConfig) writePassword(password string) error {
	_, err := writeFileIn(p.configDir, passwordFile, passwordPrefix+password+"\n", 0o600)
	return err
}
