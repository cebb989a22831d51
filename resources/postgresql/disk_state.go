package postgresql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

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
	own := settings{}.addFromText(text)
	if dir := own["include_dir"]; filepath.Base(dir) != "conf.d" {
		return fmt.Errorf("%s/postgresql.conf does not include conf.d: add the line include_dir = 'conf.d' at the end of the file", s.configDir)
	}
	more, _ := fs.Glob(os.DirFS(s.configDir), "conf.d/[^.]*.conf")
	for _, name := range more {
		if text, err = readFileIn(s.configDir, name); err != nil {
			return err
		} else if name != confFile {
			own.addFromText(text)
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
	s.localSettings = own.addFromText(text)
	return s.refreshControlData(ctx)
}

// hasNoUserData reports whether the data directory contains at most what initdb creates, with no further database,
// table or other relation.
func (s *diskState) hasNoUserData() bool {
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

// hasUnfinishedResync reports whether a rewind or reinitialization has begun to change the data directory and has not
// completed.
func (s *diskState) hasUnfinishedResync() bool {
	return exists(filepath.Join(s.configDir, unfinishedFile))
}

// dataLossReason explains why the data directory does not contain the replica that picket last recorded. It
// returns "" if it does.
func (s *diskState) dataLossReason() string {
	switch {
	case s.hasUnfinishedResync():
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

// createStandbySignal creates standby.signal, so that the server starts as a standby from now on.
func (s *diskState) createStandbySignal() error {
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
