// Package postgresql implements the postgresql resource type. It runs the primary on the group's owner, and
// streaming standbys on the group's other nodes. DESIGN.md explains why no acknowledged write is lost.
package postgresql

import (
	"context"
	"fmt"
	"io/fs"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/lazyregexp"
	"github.com/picket-ha/picket/internal/schema"
	"github.com/picket-ha/picket/resources"
	"github.com/picket-ha/picket/resources/kind"
)

const (
	kindName        = "postgresql"
	defaultInterval = 500 * time.Millisecond
)

// options holds the settings from the cluster configuration, as stored in the Raft log.
type options struct {
	Version int    `json:"version"`
	Name    string `json:"name"`
	MaxLoss int64  `json:"max_loss,omitempty"`
	// The directories are detected if they are empty (see detectLayout).
	DataDir   string `json:"data_dir,omitempty"`
	ConfigDir string `json:"config_dir,omitempty"`
	BinDir    string `json:"bin_dir,omitempty"`
}

// Kind describes the postgresql resource type.
var Kind = kind.Kind{
	Name:     kindName,
	Keys:     keys.Specs(),
	Read:     parseConfigEntry,
	CheckAll: checkSharedDirectories,
	Running:  isPrimaryRunning,
	ReadLog:  readServerLog,
	Programs: true,
	Adjusts:  true,
	Detaches: true,
	Async:    true,
	Caveat:   maxLossCaveat,
	New: func(c state.ResourceConfig, on kind.Node) (resources.Resource, error) {
		p, err := newInstanceConfig(c, on)
		declared, _ := decodeDeclared(c) // applyDeclared reports an error, which must not keep the server from being managed.
		return newDatabase(diskState{instanceConfig: p, declared: declared}, on.Cluster), err
	},
}

var (
	clusterName = lazyregexp.New(`^([1-9][0-9]{0,2})/(\w[\w.-]{0,39})$`)
	byteCount   = lazyregexp.New(`^([0-9]{1,9}) ?(?:([kKMG])i?)?B?$`)
)

// parseConfigEntry implements kind.Kind.Read.
func parseConfigEntry(e *clusterfile.Entry, res *state.ResourceConfig) {
	var r entry
	fields := keys.Read(e, &r)
	if f := fields["parameters"]; f.Val != nil { // Which values are allowed depends on max_loss.
		r.declared.Parameters = readParameters(e, f, r.MaxLoss)
	}
	if f, ok := fields["min_standbys"]; ok {
		res.MinStandbys = readMinStandbys(e, f, r.MaxLoss)
	}
	res.ID, res.Other, res.Copies = r.id, encodeConfig(r.options, r.declared), state.Promoted
	if res.Monitor == 0 {
		res.Monitor = defaultInterval
	}
}

func readMinStandbys(e *clusterfile.Entry, f clusterfile.Field, maxLoss int64) int {
	s, ok := e.Text(f, f.Name, "a number such as 1")
	n, err := strconv.Atoi(s)
	switch {
	case !ok:
	case err != nil || n < 0 || n >= state.MaxNodes:
		e.Fail(f.Pos(), "write a number such as 1", "min_standbys is '%s', which is not a possible number of standbys", clusterfile.Clip(s))
	case n > 0 && maxLoss > 0:
		e.Fail(f.Key, "remove max_loss or min_standbys", "min_standbys requires synchronous replication")
	default:
		return n
	}
	return 0
}

// encodeConfig returns the form in which the Raft log stores a resource's keys.
func encodeConfig(o options, declared declaredSettings) *state.Other {
	other := state.NewOther(kindName, o)
	if o != (options{Version: o.Version, Name: o.Name, MaxLoss: o.MaxLoss}) {
		other.Format = 9 // This stored value must not change, or the resource would count as reconfigured.
	}
	if encoded := state.NewOther(kindName, declared).Options; string(encoded) != "{}" {
		other.Settings = encoded
	}
	return other
}

// readClusterName reads VERSION/NAME into o, and returns the ID of the resource.
func readClusterName(e *clusterfile.Entry, f clusterfile.Field, o *options) ids.Resource {
	const example = "the major version and the name of the cluster, such as 17/main"
	s, ok := e.Text(f, kindName, example)
	m := clusterName.FindStringSubmatch(s)
	if m == nil {
		if ok {
			e.Fail(f.Pos(), "write "+example, "'%s' is not the name of a PostgreSQL cluster", clusterfile.Clip(s))
		}
		return ""
	}
	o.Version, _ = strconv.Atoi(m[1])
	if o.Name = m[2]; o.Version < minVersion {
		e.Fail(f.Pos(), "upgrade it with pg_upgrade", "PostgreSQL %d is too old (picket requires version %d or later)", o.Version, minVersion)
	}
	return ids.Resource(kindName + ":" + s)
}

// checkSharedDirectories rejects two resources with the same data or configuration directory.
func checkSharedDirectories(f clusterfile.File, all []kind.Member) {
	users := map[string]ids.Resource{}
	for _, m := range all {
		var o options
		_ = m.Conf.Other.DecodeOptions(&o) // parseConfigEntry has just encoded them.
		for _, dir := range []string{o.DataDir, o.ConfigDir} {
			if other := users[dir]; dir != "" && other != "" && other != m.Conf.ID {
				f.Fail(m.At, "give each PostgreSQL cluster its own directory", "%s and %s both use %s", other, m.Conf.ID, dir)
			}
			users[dir] = m.Conf.ID
		}
	}
}

// maxLossCaveat describes what an in-sync standby may lack because of max_loss.
func maxLossCaveat(c state.ResourceConfig) string {
	var o options
	if c.Other.DecodeOptions(&o) != nil || o.MaxLoss == 0 {
		return ""
	}
	return "except for up to " + state.FormatBytes(o.MaxLoss) + " (max_loss)"
}

// parseBytes parses a size as PostgreSQL does, with 1024 bytes per kB. It returns -1 if s is invalid.
func parseBytes(s string) int64 {
	m := byteCount.FindStringSubmatch(s)
	if m == nil {
		return -1
	}
	n, _ := strconv.ParseInt(m[1], 10, 64)
	return n << map[string]int{"K": 10, "M": 20, "G": 30}[strings.ToUpper(m[2])]
}

// Unit returns the name of the systemd unit that would run the same PostgreSQL cluster as c, or "" if c is of
// another kind.
func Unit(c state.ResourceConfig) string {
	var o options
	if c.Kind() != kindName || c.Other.DecodeOptions(&o) != nil {
		return ""
	}
	return o.debianUnit()
}

// Units is like Unit, but returns the units of all distributions.
func Units(c state.ResourceConfig) []string {
	var o options
	if c.Kind() != kindName || c.Other.DecodeOptions(&o) != nil {
		return nil
	}
	return []string{o.debianUnit(), o.pgdgUnit(), "postgresql.service"}
}

func (o options) pgdgUnit() string { return fmt.Sprintf("postgresql-%d.service", o.Version) }

func (o options) debianUnit() string {
	return fmt.Sprintf("postgresql@%d-%s.service", o.Version, o.Name)
}

// isPrimaryRunning reports whether a primary is running on this node that picket manages or that contains data.
func isPrimaryRunning(ctx context.Context, c state.ResourceConfig, on kind.Node) (bool, error) {
	p, err := newInstanceConfig(c, on)
	if err != nil {
		return false, err
	}
	d := diskState{instanceConfig: p}
	if err := d.load(ctx); err != nil {
		return false, err
	}
	return d.isRunningPrimary() && (d.isManaged() || !d.hasNoUserData()), nil
}

// entry holds the keys of a "postgresql" entry.
type entry struct {
	options
	id       ids.Resource
	declared declaredSettings
}

var keys = clusterfile.Keys[entry]{
	{
		Name: "postgresql", Default: clusterfile.Required,
		Doc: "The major version (13 or later) and the name of the cluster. `main` is the distribution's default cluster. The " +
			"primary runs on the active node, and the group's other nodes run standbys.",
		Value: clusterfile.Custom(schema.Pattern(`^[0-9]+/\w`, "a version and a name as pg_lsclusters shows them, such as 15/main"),
			func(e *clusterfile.Entry, f clusterfile.Field, r *entry) { r.id = readClusterName(e, f, &r.options) }),
	},
	{
		Name: "max_loss",
		Doc: "The amount of WAL that a failover is allowed to lose, such as `16MB`. With `0`, replication is synchronous. With " +
			"any other value, commits do not wait for a standby.",
		Value: clusterfile.Custom(schema.Type("integer").OrText(schema.Pattern(`^[0-9]+ ?([kKMG]i?)?B?$`, maxLossExample)).WithDefault(0), readMaxLoss),
	},
	{
		Name: "data_dir", Default: "[Detected](../how-to/postgresql.md#directory-layouts)",
		Doc:   "The data directory. A change restarts the primary.",
		Value: clusterfile.Custom(schema.Path, func(e *clusterfile.Entry, f clusterfile.Field, r *entry) { r.DataDir = readDirectory(e, f) }),
	},
	{
		Name: "config_dir", Default: "[Detected](../how-to/postgresql.md#directory-layouts)",
		Doc:   "The directory of `postgresql.conf`. A change restarts the primary.",
		Value: clusterfile.Custom(schema.Path, func(e *clusterfile.Entry, f clusterfile.Field, r *entry) { r.ConfigDir = readDirectory(e, f) }),
	},
	{
		Name: "bin_dir", Default: "[Detected](../how-to/postgresql.md#directory-layouts)",
		Doc:   "The directory of the programs. A change restarts the primary.",
		Value: clusterfile.Custom(schema.Path, func(e *clusterfile.Entry, f clusterfile.Field, r *entry) { r.BinDir = readDirectory(e, f) }),
	},
	{
		Name: "parameters",
		Doc: "Up to 500 [PostgreSQL parameters for all nodes](../how-to/postgresql-settings.md). A change does not restart the " +
			"primary.",
		Value: clusterfile.Deferred[entry](schema.Map(schema.Pattern(`^[A-Za-z_][\w.]*$`, "the name of a parameter"),
			schema.Type("string", "number", "boolean"), MaxDeclared).OrEmpty()),
	},
	{
		Name: "pg_hba",
		Doc: "Up to 500 [access rules](../how-to/postgresql-settings.md#access-rules), which precede those in each node's " +
			"`pg_hba.conf`.",
		Value: clusterfile.Custom(schema.Texts(0, MaxDeclared), func(e *clusterfile.Entry, f clusterfile.Field, r *entry) { r.declared.HBA = readHBARules(e, f) }),
	},
	{
		Name: "min_standbys", Default: "1 with three or more replicas; required with two",
		Doc: "Commits [wait](../how-to/postgresql.md#require-a-standby-strict-mode) while fewer standbys are in sync. It " +
			"requires `max_loss: 0`.",
		Value: clusterfile.Deferred[entry](schema.Int(0, state.MaxNodes-1)),
	},
	{
		Name: "restore_backup",
		Doc: "A shell command that restores a base backup into `$PGDATA`, to [rebuild a " +
			"standby](../how-to/postgresql-backups.md#rebuild-a-standby).",
		Value: clusterfile.Text("a command such as pgbackrest --stanza=main restore", func(r *entry, v string) { r.declared.RestoreBackup = v }),
	},
	{
		Name: "may_differ",
		Doc: "Up to 500 parameters and extensions that may [differ between " +
			"nodes](../how-to/postgresql-settings.md#differences-between-nodes) without a warning.",
		Value: clusterfile.Custom(schema.Texts(0, MaxDeclared),
			func(e *clusterfile.Entry, f clusterfile.Field, r *entry) {
				r.declared.MayDiffer = readParameterNames(e, f)
			}),
	},
}

const maxLossExample = "0, or a size such as 16MB"

func readMaxLoss(e *clusterfile.Entry, f clusterfile.Field, r *entry) {
	s, ok := e.Text(f, "max_loss", maxLossExample)
	r.MaxLoss = parseBytes(s)
	if ok && r.MaxLoss < 0 {
		e.Fail(f.Pos(), "write 0, or a size such as 512kB, 16MB or 1GB", "max_loss is '%s', which is not a valid size", clusterfile.Clip(s))
	}
}

// FindLocalClusters returns the clusters in the directories that the distributions use, such as 17/main. root is the root of the file system.
func FindLocalClusters(root fs.FS) (out []string) {
	for _, pattern := range []string{"etc/postgresql/*/*", "var/lib/pgsql/*/*", "var/lib/pgsql/*"} {
		files, _ := fs.Glob(root, pattern+"/postgresql.conf") // The pattern is valid.
		for _, file := range files {
			dir := path.Dir(file)
			version, name := path.Base(path.Dir(dir)), path.Base(dir)
			if strings.HasPrefix(dir, "var/") {
				b, _ := fs.ReadFile(root, dir+"/PG_VERSION") // Without it, the name is invalid.
				if version = strings.TrimSpace(string(b)); name == "data" {
					name = "main"
				}
			}
			if c := version + "/" + name; clusterName.MatchString(c) {
				out = append(out, c)
			}
		}
	}
	return out
}
