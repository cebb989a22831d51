package reason

// The codes that concern an upgrade that skips a release.
const (
	LogMigrated    Code = "LOG_MIGRATED"
	MigrationWaits Code = "MIGRATION_WAITS"
)

var migrationCatalogue = []definition{
	{LogMigrated, Info, Informs,
		"the Raft log of picket {version} has been migrated, so older versions can no longer read it", nil},
	{MigrationWaits, Critical, Urgent,
		"this node takes no part in the cluster, because the Raft log has the format of picket {version}, " +
			"which is migrated only when no node runs an older picket",
		Remedy{Do("stop picket on all nodes, install this version on all of them, and start them again"),
			Do("or install version {previous} on all nodes, and finalize that upgrade first; see docs/how-to/upgrade.md")}},
}
