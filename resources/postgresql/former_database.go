package postgresql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/resources"
)

// The Raft log forgets a resource that is renamed or removed, and a rebuilt cluster has a new log. Only the nodes can then tell
// a new group from one whose database is missing.

// RequestAllowEmpty lets the group start with an empty database despite formerDatabase. It returns false if that was already allowed.
const RequestAllowEmpty = "allow-empty"

// formerSuffix marks the record of an earlier resource with the same name.
const formerSuffix = ".former"

var recordName = lazyregexp.New(`^postgresql-([0-9]+)-(.+)\.json(?:\.former)?$`)

// clusterPatterns match the configuration files of the clusters in the distributions' layouts.
var clusterPatterns = []string{"/etc/postgresql/*/*/postgresql.conf", "/var/lib/pgsql/*/postgresql.conf", "/var/lib/pgsql/*/*/postgresql.conf"}

// retireRecord sets the record aside before the first grant, because it belongs to an earlier resource.
func (s *diskState) retireRecord() error {
	if err := os.Rename(s.recordFile(), s.recordFile()+formerSuffix); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// formerDatabase returns the evidence that an empty database on this node would take the place of a real one, or "" if there is none.
func (s *diskState) formerDatabase(v resources.View) string {
	var recorded string
	for _, name := range listRecords(s.node.StateDir) {
		m := recordName.FindStringSubmatch(name)
		if slices.Contains(v.OtherResources, ids.Resource(kindName+":"+m[1]+"/"+m[2])) {
			continue
		}
		b, _ := os.ReadFile(filepath.Join(s.node.StateDir, name))
		switch r, err := decodeJSON[replicaRecord](b); {
		case err == nil && r.System == "":
		case err == nil && r.System == s.control.system:
			return "" // This is the group's own database, which has no tables yet.
		default:
			recorded = fmt.Sprintf("picket has run PostgreSQL %s/%s there, in %s", m[1], m[2], cmp.Or(r.DataDir, "an unknown directory"))
		}
	}
	if recorded != "" {
		return recorded
	}
	if exists(filepath.Join(s.picketDir, confFile)) {
		return fmt.Sprintf("%s shows that picket has run a database there", filepath.Join(s.picketDir, confFile))
	}
	if dir := s.findDataOnSamePort(); dir != "" {
		return dir + " has a database that uses the same port"
	}
	return ""
}

func listRecords(dir string) (names []string) {
	entries, _ := os.ReadDir(dir) // The daemon does not run without its state directory.
	for _, e := range entries {
		if recordName.MatchString(e.Name()) {
			names = append(names, e.Name())
		}
	}
	return names
}

// findDataOnSamePort returns the data directory of another cluster that has tables and that clients reach at the same port, or "".
func (s *diskState) findDataOnSamePort() string {
	port := func(c *diskState) string { return cmp.Or(c.localSettings["port"], "5432") }
	for _, pattern := range clusterPatterns {
		files, _ := filepath.Glob(pattern)
		for _, file := range files {
			other := &diskState{}
			other.configDir, other.defaultDataDir = filepath.Dir(file), filepath.Dir(file)
			if other.readSettings(); other.dataDir != "" && port(other) == port(s) && other.hasUserObjects() {
				return other.dataDir
			}
		}
	}
	return ""
}

func (d *Database) allowEmpty(_ context.Context, r request) (any, error) {
	if r.view.Founded {
		return nil, errors.New("the group already has a database")
	}
	if r.disk.dataDir != "" && !r.disk.hasNoUserData() {
		return nil, fmt.Errorf("%s is not empty", r.disk.dataDir)
	}
	defer d.cluster.Wake()
	return !d.allowsEmpty.Swap(true), nil
}

// misplacedDataObstacle returns an obstacle if the configuration takes the running primary away from its data, or nil.
func (s *diskState) misplacedDataObstacle() *resources.Obstacle {
	if !s.wasLastPrimary() || s.rec.DataDir == "" || s.rec.DataDir == s.dataDir || s.dataLossReason() == "" || len(s.processes()) == 0 {
		return nil
	}
	return &resources.Obstacle{Unsafe: true, Text: fmt.Sprintf("%s runs in %s, but %s: write 'data_dir: %[2]s', or stop the group and move the data first",
		s.Describe(), s.rec.DataDir, s.dataLossReason())}
}
