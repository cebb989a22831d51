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

// What picket keeps below /etc/postgresql/VERSION/NAME.
const (
	confFile     = "conf.d/zz-picket.conf"
	passwordFile = "picket.pgpass"
	// unfinishedFile is there while the data directory is no database. No server starts with its setting.
	unfinishedFile = "conf.d/zz-picket-unfinished.conf"
	unfinishedText = "picket_has_not_finished_this_copy = on\n"
)

// instanceConfig is what never changes of a resource.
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

// Describe names the resource for people.
func (p instanceConfig) Describe() string { return fmt.Sprintf("PostgreSQL %d/%s", p.Version, p.Name) }

func (p instanceConfig) programPath(name string) string {
	return fmt.Sprintf("/usr/lib/postgresql/%d/bin/%s", p.Version, name)
}

// diskState is what the files say at one time. Work in the background has a copy of its own.
type diskState struct {
	instanceConfig
	localSettings settings // of the node's files, without picket's
	dataDir       string   // the data directory; "" if the node has no such cluster
	control       controlData
	rec           replicaRecord
}

// replicaRecord is what a node remembers of its copy outside of the data directory, which somebody may empty or swap.
type replicaRecord struct {
	// System is the identifier of the database; "" until picket has taken this node's over, or made a copy.
	System     string `json:"system"`
	Checkpoint int64  `json:"checkpoint"`
	Accepted   uint64 `json:"accepted"`
	// Epoch is that of the primary that it has followed last, or has been. Made says which epoch began a timeline.
	Epoch ids.Epoch           `json:"epoch"`
	Made  map[int64]ids.Epoch `json:"made"`
	// Promoted says that the server may be a primary, or about to become one.
	Promoted bool `json:"promoted"`
	// HandingOver says that a demotion has begun that must end with handOver.
	HandingOver bool     `json:"handing_over,omitempty"`
	Settings    settings `json:"settings"`
	// WAL is where pg_wal leads, if it is a link: a copy in place removes that.
	WAL string `json:"wal,omitempty"`
}

func (p instanceConfig) recordFile() string {
	return filepath.Join(p.node.StateDir, fmt.Sprintf("postgresql-%d-%s.json", p.Version, p.Name))
}

func decodeJSON[T any](b []byte) (v T, err error) {
	err = json.Unmarshal(b, &v)
	return v, err
}

// updateRecord changes the record, and returns when that is on disk.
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

// errRecordUnreadable says that the record is there but cannot be read, so that it is unknown whether the server is picket's.
var errRecordUnreadable = errors.New("cannot be read")

// load reads the files. Most belong to the user postgres, so no link out of their directory is followed.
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

// readFileIn reads a file below a directory; "" if it is not there.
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

// chownToPostgres makes a file that of the user postgres.
func chownToPostgres(path string) error {
	u, err := user.Lookup("postgres")
	if err != nil {
		return err
	}
	return os.Lchown(path, int(parseInt(u.Uid)), int(parseInt(u.Gid)))
}

// writeFileIn gives a file that text, on disk and whole or not at all, and reports whether it had another.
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

// controlData is what pg_controldata says.
type controlData struct {
	raw                           []byte
	system, state                 string
	checkpoint, minRecoveryEnd    int64
	timeline, minRecoveryTimeline int64
	rewindable, hadUserObjects    bool
	limits                        settings
}

// firstUserOID is the lowest number of what initdb has not made.
const firstUserOID = 16384

// readControl asks pg_controldata where the file has changed. The server may be writing it.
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
	_, _ = fmt.Sscanf(s, "%X/%X", &high, &low) // what is none is 0
	return high<<32 | low
}

// isEmpty reports whether there is nothing but what initdb makes: no database, table or other relation.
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

// isManaged reports whether the data directory has the database that picket has left there.
func (s *diskState) isManaged() bool { return s.rec.System != "" && s.rec.System == s.control.system }

// dataLossReason says why the data directory is not the copy that picket has left there; "" if it is.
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

// readTimelineHistory is the newest that the data directory knows of, and ends are where its ancestors were left.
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

// timelineAt returns the timeline of the WAL before a position, given the result of site.readTimelineHistory. pg_control would not do,
// because a standby updates it only at restartpoints.
func timelineAt(position, newest int64, ends map[int64]int64) int64 {
	for timeline, end := range ends {
		if position <= end {
			newest = min(newest, timeline)
		}
	}
	return newest
}

// diskSpace is the size of the file system of a directory, and how much of it is free.
func diskSpace(dir string) (size, free int64) {
	var st unix.Statfs_t
	if unix.Statfs(dir, &st) != nil {
		return 0, 0
	}
	return int64(st.Blocks) * int64(st.Bsize), int64(st.Bavail) * int64(st.Bsize)
}

// roleConfig is what differs between a primary and a standby.
type roleConfig struct {
	syncStandbys []ids.Node
	upstream     string
	primaryRules map[string][]string // the rules of the primary, by file; nil: as they are
}

// writeConfig brings the files of the server into that role, and reports whether any has changed. It takes out of
// postgresql.auto.conf what would override picket.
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

// markStandby has every later start of the server be that of a standby.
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
