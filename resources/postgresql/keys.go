package postgresql

import (
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/internal/clusterfile"
	"github.com/picket-ha/picket/internal/schema"
)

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
