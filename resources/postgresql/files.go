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

// place is what never changes of a resource.
type place struct {
	options
	id  ids.Resource
	on  kind.Node
	etc string
}

func newPlace(c state.ResourceConfig, on kind.Node) (place, error) {
	p := place{id: c.ID, on: on}
	err := c.Other.DecodeOptions(&p.options)
	p.etc = fmt.Sprintf("/etc/postgresql/%d/%s", p.Version, p.Name)
	return p, err
}

// Describe names the resource for people.
func (p place) Describe() string { return fmt.Sprintf("PostgreSQL %d/%s", p.Version, p.Name) }

func (p place) program(name string) string {
	return fmt.Sprintf("/usr/lib/postgresql/%d/bin/%s", p.Version, name)
}

// site is what the files say at one time. Work in the background has a copy of its own.
type site struct {
	place
	own     settings // of the node's files, without picket's
	data    string   // the data directory; "" if the node has no such cluster
	control control
	rec     record
}

// record is what a node remembers of its copy outside of the data directory, which somebody may empty or swap.
type record struct {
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

func (p place) recordFile() string {
	return filepath.Join(p.on.StateDir, fmt.Sprintf("postgresql-%d-%s.json", p.Version, p.Name))
}

func decode[T any](b []byte) (v T, err error) {
	err = json.Unmarshal(b, &v)
	return v, err
}

// remember changes the record, and returns when that is on disk.
func (s *site) remember(change func(*record)) error {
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

// errRecord says that the record is there but cannot be read, so that it is unknown whether the server is picket's.
var errRecord = errors.New("cannot be read")

// load reads the files. Most belong to the user postgres, so no link out of their directory is followed.
func (s *site) load(ctx context.Context) error {
	b, err := os.ReadFile(s.recordFile())
	if s.rec = (record{}); err == nil {
		s.rec, err = decode[record](b)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s %w: %w", s.recordFile(), errRecord, err)
	}
	text, err := readIn(s.etc, "postgresql.conf")
	if err != nil || text == "" {
		s.data, s.control = "", control{}
		return err
	}
	own := settings{}.read(text)
	if dir := own["include_dir"]; filepath.Base(dir) != "conf.d" {
		return fmt.Errorf("%s/postgresql.conf does not include conf.d: add the line include_dir = 'conf.d' at the end of the file", s.etc)
	}
	more, _ := fs.Glob(os.DirFS(s.etc), "conf.d/[^.]*.conf")
	for _, name := range more {
		if text, err = readIn(s.etc, name); err != nil {
			return err
		} else if name != confFile {
			own.read(text)
		}
	}
	data := own["data_directory"]
	if !filepath.IsAbs(data) {
		return fmt.Errorf("%s/postgresql.conf does not set data_directory: run 'pg_conftool %d %s set data_directory DIR'",
			s.etc, s.Version, s.Name)
	}
	real, _ := filepath.EvalSymlinks(data)
	s.data = cmp.Or(real, filepath.Clean(data))
	text, _ = readIn(s.data, "postgresql.auto.conf")
	s.own = own.read(text)
	return s.readControl(ctx)
}

// readIn reads a file below a directory; "" if it is not there.
func readIn(dir, name string) (string, error) {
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

// give makes a file that of the user postgres.
func give(path string) error {
	u, err := user.Lookup("postgres")
	if err != nil {
		return err
	}
	return os.Lchown(path, int(number(u.Uid)), int(number(u.Gid)))
}

// writeIn gives a file that text, on disk and whole or not at all, and reports whether it had another.
func writeIn(dir, name, text string, mode os.FileMode) (bool, error) {
	path := filepath.Join(dir, name)
	if old, err := readIn(dir, name); err != nil || old == text && exists(path) {
		return false, err
	}
	next := path + ".picket"
	err := atomicfile.Write(next, []byte(text), mode)
	if err == nil {
		err = give(next)
	}
	if err == nil {
		err = os.Rename(next, path)
	}
	if err == nil {
		err = atomicfile.SyncDir(filepath.Dir(path))
	}
	return true, err
}

// control is what pg_controldata says.
type control struct {
	raw                       []byte
	system, state             string
	checkpoint, end           int64
	timeline, endTimeline     int64
	rewindable, objectsBefore bool
	limits                    settings
}

// firstObject is the lowest number of what initdb has not made.
const firstObject = 16384

// readControl asks pg_controldata where the file has changed. The server may be writing it.
func (s *site) readControl(ctx context.Context) error {
	for try := 1; ; try++ {
		raw, err := readIn(s.data, "global/pg_control")
		if err != nil || raw == "" {
			s.control = control{}
			return err
		}
		if bytes.Equal([]byte(raw), s.control.raw) {
			return nil
		}
		out, err := s.run(ctx, s.id, s.program("pg_controldata"), s.data)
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
				"to reinitialize the replica, empty %[1]s", s.data)
		}
	}
}

func parseControl(out string) control {
	f := map[string]string{}
	for line := range strings.Lines(out) {
		name, value, _ := strings.Cut(line, ":")
		f[name] = strings.TrimSpace(value)
	}
	return control{
		system:        f["Database system identifier"],
		state:         f["Database cluster state"],
		checkpoint:    parseLSN(f["Latest checkpoint location"]),
		end:           parseLSN(f["Minimum recovery ending location"]),
		timeline:      number(f["Latest checkpoint's TimeLineID"]),
		endTimeline:   number(f["Min recovery ending loc's timeline"]),
		rewindable:    f["wal_log_hints setting"] == "on" || number(f["Data page checksum version"]) != 0,
		objectsBefore: number(f["Latest checkpoint's NextOID"]) >= firstObject,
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

// empty reports whether there is nothing but what initdb makes: no database, table or other relation.
func (s *site) empty() bool {
	if s.control.system == "" {
		list, _ := os.ReadDir(s.data)
		return len(list) == 0 || len(list) == 1 && list[0].Name() == "lost+found"
	}
	for _, pattern := range []string{"base/*", "base/*/*", "pg_tblspc/*"} {
		list, _ := fs.Glob(os.DirFS(s.data), pattern)
		for _, name := range list {
			if number(filepath.Base(name)) >= firstObject {
				return false
			}
		}
	}
	return true
}

// ours reports whether the data directory has the database that picket has left there.
func (s *site) ours() bool { return s.rec.System != "" && s.rec.System == s.control.system }

// lost says why the data directory is not the copy that picket has left there; "" if it is.
func (s *site) lost() string {
	switch {
	case exists(filepath.Join(s.etc, unfinishedFile)):
		return "a rewind or reinitialization of the replica did not finish"
	case s.control.system == "":
		return cmp.Or(s.data, s.etc) + " contains no database"
	case !s.ours():
		return s.data + " contains a different database"
	case s.control.checkpoint < s.rec.Checkpoint:
		return s.data + " contains older data than picket last recorded"
	}
	return ""
}

// timeline is the newest that the data directory knows of, and ends are where its ancestors were left.
func (s *site) timeline() (newest int64, ends map[int64]int64) {
	newest, ends = 1, map[int64]int64{}
	list, _ := fs.Glob(os.DirFS(s.data), "pg_wal/????????.history")
	if len(list) == 0 {
		return newest, ends
	}
	name := filepath.Base(list[len(list)-1])
	newest, _ = strconv.ParseInt(name[:8], 16, 64)
	text, _ := readIn(filepath.Join(s.data, "pg_wal"), name)
	for line := range strings.Lines(text) {
		if f := strings.Fields(line); len(f) >= 2 && number(f[0]) > 0 {
			ends[number(f[0])] = parseLSN(f[1])
		}
	}
	return newest, ends
}

// timelineAt returns the timeline of the WAL before a position, given the result of site.timeline. pg_control would not do,
// because a standby updates it only at restartpoints.
func timelineAt(position, newest int64, ends map[int64]int64) int64 {
	for timeline, end := range ends {
		if position <= end {
			newest = min(newest, timeline)
		}
	}
	return newest
}

// room is the size of the file system of a directory, and how much of it is free.
func room(dir string) (size, free int64) {
	var st unix.Statfs_t
	if unix.Statfs(dir, &st) != nil {
		return 0, 0
	}
	return int64(st.Blocks) * int64(st.Bsize), int64(st.Bavail) * int64(st.Bsize)
}

// role is what differs between a primary and a standby.
type role struct {
	names    []ids.Node
	upstream string
	primary  map[string][]string // the rules of the primary, by file; nil: as they are
}

// writeConfig brings the files of the server into that role, and reports whether any has changed. It takes out of
// postgresql.auto.conf what would override picket.
func (s *site) writeConfig(v resources.View, r role) (changed bool, err error) {
	size, _ := room(s.data)
	set := needed(s.own, s.rec.Settings, s.control.limits, s.MaxLoss, size)
	set["primary_conninfo"], set["primary_slot_name"] = r.upstream, slot(v.Self)
	if set["synchronous_standby_names"] = ""; s.MaxLoss == 0 {
		set["synchronous_standby_names"] = standbyNames(r.names)
	}
	edit := func(dir, name string, mode os.FileMode, change func(string) string) {
		old, e := readIn(dir, name)
		if did := false; e == nil {
			did, e = writeIn(dir, name, change(old), mode)
			changed = changed || did
		}
		err = cmp.Or(err, e)
	}
	edit(s.etc, confFile, 0o644, func(string) string { return set.text() })
	edit(s.etc, "start.conf", 0o644, func(string) string { return "# picket starts this cluster.\nmanual\n" })
	edit(s.data, "postgresql.auto.conf", 0o600, set.strike)
	for name, own := range access(v) {
		edit(s.etc, name, 0o640, func(old string) string { return withRules(old, own, r.primary[name]) })
	}
	return changed, err
}

// markStandby has every later start of the server be that of a standby.
func (s *site) markStandby() error {
	_, err := writeIn(s.data, "standby.signal", "", 0o600)
	return err
}

const passwordLine = "*:*:*:" + remoteRole + ":"

func (p place) password() (string, error) {
	text, err := readIn(p.etc, passwordFile)
	return strings.TrimSpace(strings.TrimPrefix(text, passwordLine)), err
}

func (p place) keepPassword(password string) error {
	_, err := writeIn(p.etc, passwordFile, passwordLine+password+"\n", 0o600)
	return err
}
