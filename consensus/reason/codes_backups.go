package reason

// The codes that concern the backups and the WAL archive of a PostgreSQL resource.
const (
	DatabaseArchiveFailing     Code = "DATABASE_ARCHIVE_FAILING"
	DatabaseArchiveGap         Code = "DATABASE_ARCHIVE_GAP"
	DatabaseArchiveGapAccepted Code = "DATABASE_ARCHIVE_GAP_ACCEPTED"
	DatabaseRecovered          Code = "DATABASE_RECOVERED"
	DatabaseRestored           Code = "DATABASE_RESTORED"
)

var backupCatalogue = []definition{
	{DatabaseArchiveFailing, Warning, NeedsRepair,
		"WAL of {resource} is accumulating on {node} instead of reaching the archive: {why}",
		Remedy{Do("read {file} on {node}, and repair the archive before the disk fills"), Do("see docs/how-to/postgresql-backups.md")}},
	{DatabaseArchiveGap, Warning, NeedsRepair,
		"the archive of {resource} may lack the WAL files {what}, and no backup can be recovered across them: {why}",
		Remedy{Do("repair the archive or bring the previous primary back"),
			Run("if the files are lost, take a new base backup, then run", "picket postgresql accept-archive-gap {group}")}},
	{DatabaseArchiveGapAccepted, Warning, NeedsRepair, "an operator has accepted that the archive of {resource} lacks {what}", nil},
	{DatabaseRecovered, Info, Informs, "the restored data of {resource} on {node} has been recovered: {what}", nil},
	{DatabaseRestored, Warning, NeedsRepair,
		"{dir} on {node} seems to have been restored ({why}), so it is neither started nor changed",
		Remedy{Do("decide whether the restored data or the current data is to be kept"),
			Run("to return all nodes to this data once the restore has finished, run", "picket postgresql recover {group} --node {node}").Risky(),
			Run("to replace it with the primary's data while {group} runs, run", "picket postgresql reinit {group} --node {node}").Risky()}},
}
