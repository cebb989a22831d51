package postgresql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources/kind"
)

// The files that picket keeps in layout.picketDir.
const (
	confFile     = "conf.d/zz-picket.conf"
	passwordFile = "picket.pgpass"
	// unfinishedFile exists while the data directory is being replaced and is not a valid database. It sets an
	// unknown parameter, which keeps the server from starting.
	unfinishedFile = "conf.d/zz-picket-unfinished.conf"
	unfinishedText = "picket_has_not_finished_this_copy = on\n"
)

// instanceConfig holds the configuration of a resource, and its directories on this node.
type instanceConfig struct {
	options
	id   ids.Resource
	node kind.Node
	layout
	hasServiceDeadline, needsCoverage bool
}

func newInstanceConfig(c state.ResourceConfig, on kind.Node) (instanceConfig, error) {
	p := instanceConfig{id: c.ID, node: on, hasServiceDeadline: c.HasServiceDeadline(), needsCoverage: state.NeedsCoverage(nil, &c)}
	err := c.Other.DecodeOptions(&p.options)
	p.layout = detectLayout(p.options, "/")
	return p, err
}

// Describe returns a description of the resource for use in messages.
func (p instanceConfig) Describe() string { return fmt.Sprintf("PostgreSQL %d/%s", p.Version, p.Name) }

// diskState is a snapshot of the instance's configuration files, control data and replica record. Background
// tasks work on their own copy.
type diskState struct {
	instanceConfig
	files configFiles
	// localSettings holds the settings from files, overlaid with the applied parameters of the cluster configuration.
	localSettings settings
	dataDir       string // "" in Debian's layout if the node has no such PostgreSQL cluster
	control       controlData
	rec           replicaRecord
	limitDefaults limits // nil until the server program has reported them
	// ownServer is the serverIdentity at the time when the data was last found to be picket's own.
	ownServer string

	declared declaredSettings
	applied  appliedSettings
	rejected rejection
	// startFailed is set from a failed start of the standby until it responds.
	startFailed bool
}

// load reads the record, the configuration files and the control data. Most of these files belong to the user
// postgres, so load follows no symbolic link that leads out of their directory.
func (s *diskState) load(ctx context.Context) error {
	if s.control.system == "" || !exists(s.programPath("postgres")) { // PostgreSQL may have been installed since.
		s.layout = detectLayout(s.options, "/")
	}
	b, _ := os.ReadFile(s.appliedFile())
	s.applied, _ = decodeJSON[appliedSettings](b) // If the file is lost, applyDeclared writes it again.
	s.readSettings()
	s.askLimitDefaults(ctx)
	b, err := os.ReadFile(s.recordFile())
	if s.rec = (replicaRecord{}); err == nil {
		s.rec, err = decodeJSON[replicaRecord](b)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s %w: %w", s.recordFile(), errRecordUnreadable, err)
	}
	if s.dataDir != "" {
		return s.refreshControlData(ctx)
	}
	s.control = controlData{}
	if text, err := readFileIn(s.configDir, "postgresql.conf"); err != nil || text == "" && s.debian {
		return err
	}
	return fmt.Errorf("%s/postgresql.conf does not set data_directory: set it there, or give the resource the key data_dir", s.configDir)
}

// readSettings reads the configuration files, and determines the data directory.
func (s *diskState) readSettings() {
	s.files = readConfigFiles(filepath.Join(s.configDir, "postgresql.conf"))
	if s.dataDir = cmp.Or(s.DataDir, s.files.last("data_directory").value, s.defaultDataDir); filepath.IsAbs(s.dataDir) {
		real, _ := filepath.EvalSymlinks(s.dataDir)
		s.dataDir = cmp.Or(real, filepath.Clean(s.dataDir))
		s.files.read(filepath.Join(s.dataDir, autoConfFile), 0)
	} else {
		s.dataDir = ""
	}
	s.localSettings = s.files.values()
	maps.Copy(s.localSettings, s.applied.Parameters)
}

// makePicketDir creates picketDir and its subdirectory if they do not exist.
func (p instanceConfig) makePicketDir() error {
	if err := makePostgresDir(p.picketDir, 0o750); err != nil {
		return err
	}
	return makePostgresDir(filepath.Join(p.picketDir, filepath.Dir(confFile)), 0o755)
}

// hasNoUserData reports whether the data directory contains at most what initdb creates, with no further database,
// table or other relation.
func (s *diskState) hasNoUserData() bool {
	if s.control.system == "" {
		list, _ := os.ReadDir(s.dataDir)
		return len(list) == 0 || len(list) == 1 && list[0].Name() == "lost+found"
	}
	return !s.hasUserObjects()
}

// hasUserObjects reports whether the data directory contains a database, relation or tablespace that initdb does not create.
func (s *diskState) hasUserObjects() bool {
	for _, pattern := range []string{"base/*", "base/*/*", "pg_tblspc/*"} {
		list, _ := fs.Glob(os.DirFS(s.dataDir), pattern)
		for _, name := range list {
			if parseInt(filepath.Base(name)) >= firstUserOID {
				return true
			}
		}
	}
	return false
}

// isManaged reports whether the data directory contains the database that picket has recorded for it.
func (s *diskState) isManaged() bool { return s.rec.System != "" && s.rec.System == s.control.system }

// hasUnfinishedResync reports whether a rewind or reinitialization has begun to change the data directory and has not
// completed.
func (s *diskState) hasUnfinishedResync() bool {
	return exists(filepath.Join(s.picketDir, unfinishedFile))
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
	}
	if evidence := s.restoreEvidence(); evidence != "" {
		return s.dataDir + " seems to have been restored: " + evidence
	}
	return ""
}

// createStandbySignal creates standby.signal, so that the server starts as a standby from now on.
func (s *diskState) createStandbySignal() error {
	_, err := writeFileIn(s.dataDir, "standby.signal", "", 0o600)
	return err
}

const passwordPrefix = "*:*:*:" + remoteRole + ":"

func (p instanceConfig) readPassword() (string, error) {
	text, err := readFileIn(p.picketDir, passwordFile)
	return strings.TrimSpace(strings.TrimPrefix(text, passwordPrefix)), err
}

func (p instanceConfig) writePassword(password string) error {
	if err := p.makePicketDir(); err != nil {
		return err
	}
	_, err := writeFileIn(p.picketDir, passwordFile, passwordPrefix+password+"\n", 0o600)
	return err
}
