package reason

// The codes that concern the configuration of a PostgreSQL resource.
const (
	DatabaseAsyncStalled      Code = "DATABASE_ASYNC_STALLED"
	DatabaseCancelUnguarded   Code = "DATABASE_CANCEL_UNGUARDED"
	DatabaseCommitsBlocked    Code = "DATABASE_COMMITS_BLOCKED"
	DatabaseConfigInvalid     Code = "DATABASE_CONFIG_INVALID"
	DatabaseFileChanged       Code = "DATABASE_FILE_CHANGED"
	DatabaseFileOverwritten   Code = "DATABASE_FILE_OVERWRITTEN"
	DatabaseConnectionsFull   Code = "DATABASE_CONNECTIONS_FULL"
	DatabaseDiskFull          Code = "DATABASE_DISK_FULL"
	DatabaseLinksClosed       Code = "DATABASE_LINKS_CLOSED"
	DatabaseListensEverywhere Code = "DATABASE_LISTENS_EVERYWHERE"
	DatabaseNodesDiffer       Code = "DATABASE_NODES_DIFFER"
	DatabaseNotListening      Code = "DATABASE_NOT_LISTENING"
	DatabaseReadOnly          Code = "DATABASE_READ_ONLY"
	DatabaseRestartPending    Code = "DATABASE_RESTART_PENDING"
	DatabaseSessionsEnded     Code = "DATABASE_SESSIONS_ENDED"
	DatabaseSettingOverridden Code = "DATABASE_SETTING_OVERRIDDEN"
	DatabaseSettingRaised     Code = "DATABASE_SETTING_RAISED"
	DatabaseSettingRemoved    Code = "DATABASE_SETTING_REMOVED"
	DatabaseSettingsRejected  Code = "DATABASE_SETTINGS_REJECTED"
	DatabaseStandbyRestart    Code = "DATABASE_STANDBY_RESTART"
	DatabaseStatementTimeout  Code = "DATABASE_STATEMENT_TIMEOUT"
)

var databaseCatalogue = []definition{
	{DatabaseAsyncStalled, Warning, NeedsRepair,
		"the asynchronous replica of {resource} on {node} is not receiving WAL; promoting it would lose {cost}",
		Remedy{Run("to see the cause, or the progress of its base backup, run", "picket why {group}"),
			Do("if the main site is lost, see docs/how-to/postgresql-second-site.md")}},
	{DatabaseCancelUnguarded, Info, Informs,
		"on {node}, the guard for canceled commits of {resource} is incomplete: {why}",
		Remedy{Do("on {node}, meet the requirements under 'Canceled commits' in docs/how-to/postgresql.md")}},
	{DatabaseCommitsBlocked, Critical, Urgent | DeniesService,
		"commits to {resource} wait for a standby that has failed, because the primary on {node} does not load its new configuration",
		Remedy{Do("on {node}, correct the error that 'select * from pg_file_settings' shows"),
			Run("if it shows none, look for the cause with", "picket why {group}")}},
	{DatabaseConfigInvalid, Warning, NeedsRepair,
		"{resource} may fail to reload, restart or take over on {node}, because its configuration is invalid: {what}",
		Remedy{Do("correct it on {node}")}},
	{DatabaseFileChanged, Info, Informs, "on {node}, picket has {what} in {file}; the original file is kept as {copy}", nil},
	{DatabaseFileOverwritten, Warning, NeedsRepair, "something has overwritten {file} on {node}, so picket has {what} again",
		Remedy{Do("check that the file still has your own lines, and exclude it from your configuration management")}},
	{DatabaseConnectionsFull, Critical, Urgent | DeniesService,
		"all connection slots on {node} are in use; {resource} refuses new clients, but existing sessions still work",
		Remedy{Do("find the clients that hold the connections in pg_stat_activity on {node}, and stop them or end their idle sessions"),
			Do("if they need that many, use a connection pool or raise max_connections")}},
	{DatabaseDiskFull, Critical, Urgent | DeniesService,
		"the disk of the primary on {node} is full; writes to {resource} fail if they need more space in {dir}",
		Remedy{Do("on {node}, free or add space in the file system of {dir}, but never delete files from pg_wal"),
			Run("or, if an in-sync standby has more space, run", "picket group move {group}")}},
	{DatabaseLinksClosed, Warning, NeedsRepair,
		"{resource} cannot accept standbys on {node}, because pg_hba.conf would admit the networks of its links without a password",
		Remedy{Do("use scram-sha-256 instead of trust or ident in the rules for wide address ranges, or limit them to the clients' subnet"),
			Run("then run", "picket postgresql restart {group} --pending")}},
	{DatabaseListensEverywhere, Warning, NeedsRepair | Standing,
		"{resource} listens on every network of {node}, because an earlier version of picket configured that and clients may rely on it",
		Remedy{Do("set listen_addresses under 'parameters': localhost if clients use only the virtual IPs and the links, or else their addresses or '*'"),
			Run("when you can accept a short interruption of the database, run", "picket postgresql restart {group} --pending")}},
	{DatabaseNotListening, Critical, Urgent | DeniesService,
		"{resource} does not listen on {address} on {node}, so connections to that address are refused",
		Remedy{Run("if the address is new, run", "picket postgresql restart {group} --pending"),
			Do("otherwise, set the sysctl ip_nonlocal_bind to 1 on {node} and restart the server, or set listen_addresses to '*'")}},
	{DatabaseNodesDiffer, Warning, NeedsRepair,
		"{resource} may behave differently after a failover, because its nodes differ in {what}",
		Remedy{Do("set the parameters under 'parameters' and install the same packages on all nodes, or list intended differences under 'may_differ'"),
			Run("to see all differences, run", "picket postgresql status {group}")}},
	{DatabaseReadOnly, Critical, Urgent | DeniesService,
		"default_transaction_read_only is on for the primary on {node}; writes to {resource} fail unless a session turns it off",
		Remedy{Do("on {node}, remove the setting from {file}, and run 'select pg_reload_conf()'"),
			Do("or, if the database should be read-only, set it under 'parameters' in the cluster configuration")}},
	{DatabaseRestartPending, Info, Informs,
		"{resource} has changes that take effect only after a restart on {what}",
		Remedy{Run("when you can accept a short interruption of the database, run", "picket postgresql restart {group} --pending")}},
	{DatabaseSessionsEnded, Info, Informs,
		"on {node}, picket has ended {count} of the sessions of {resource}, because queries blocked WAL replay during a change of the primary", nil},
	{DatabaseSettingOverridden, Warning, NeedsRepair,
		"settings of {resource} on {node} have no effect: {settings}",
		Remedy{Do("set parameters for all nodes under 'parameters' in the cluster configuration")}},
	{DatabaseSettingRaised, Warning, NeedsRepair | Standing,
		"{resource} cannot use a value of the cluster configuration on {node}: {what}",
		Remedy{Do("finish the prepared transactions or drop the slots, or declare the higher value")}},
	{DatabaseSettingRemoved, Warning, NeedsRepair,
		"{settings} was removed from {file} on {node}, because replication or the cluster configuration requires other values; the lines are kept in {copy}",
		Remedy{Do("set parameters for all nodes under 'parameters' in the cluster configuration")}},
	{DatabaseSettingsRejected, Warning, NeedsRepair,
		"{resource} keeps its previous settings on {node}, because PostgreSQL rejects those of the cluster configuration: {what}",
		Remedy{Do("correct the cluster configuration, or install what is missing on {node}")}},
	{DatabaseStandbyRestart, Info, Informs, "the standby of {resource} on {node} is being restarted, because {why}", nil},
	// Only a primary of version 0.4.0 reports this, during a rolling upgrade.
	{DatabaseStatementTimeout, Info, Informs,
		"{resource} has a statement_timeout for {what}, so a COMMIT PREPARED or a commit in a procedure can succeed without the standbys, " +
			"and be lost in a failover",
		Remedy{Do("set statement_timeout to 0 in the sessions that finish prepared transactions, or that commit in CALL or DO")}},
}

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

// The codes that concern the replication slots and subscriptions of a PostgreSQL resource.
const (
	DatabaseSlotAbandoned       Code = "DATABASE_SLOT_ABANDONED"
	DatabaseSlotAcknowledged    Code = "DATABASE_SLOT_ACKNOWLEDGED"
	DatabaseSlotAtRisk          Code = "DATABASE_SLOT_AT_RISK"
	DatabaseSlotInvalid         Code = "DATABASE_SLOT_INVALID"
	DatabaseSlotLags            Code = "DATABASE_SLOT_LAGS"
	DatabaseSlotLost            Code = "DATABASE_SLOT_LOST"
	DatabaseSlotNotSynced       Code = "DATABASE_SLOT_NOT_SYNCED"
	DatabaseSlotRemoved         Code = "DATABASE_SLOT_REMOVED"
	DatabaseSlotStale           Code = "DATABASE_SLOT_STALE"
	DatabaseSubscriptionAltered Code = "DATABASE_SUBSCRIPTION_ALTERED"
	DatabaseSubscriptionAsync   Code = "DATABASE_SUBSCRIPTION_ASYNC"
	RefusedSwitchoverLoss       Code = "REFUSED_SWITCHOVER_LOSS"
	SwitchoverWaits             Code = "SWITCHOVER_WAITS"
)

var slotCatalogue = []definition{
	{RefusedSwitchoverLoss, Info, Informs, "{why}",
		Remedy{Do("see 'Data loss' in docs/concepts/replication.md"), Do("to accept that loss, repeat the command with --accept-loss").Risky()}},
	{SwitchoverWaits, Warning, NeedsRepair | Noteworthy,
		"group {group} stays on {node} although {why}, because a switchover would lose {loss}",
		Remedy{Do("see 'Data loss' in docs/concepts/replication.md"), Do("to accept that loss, move the group with --accept-loss").Risky()}},
	{DatabaseSlotAbandoned, Warning, NeedsRepair | Standing,
		"the standby of {resource} on {node} retains WAL for the unused replication slots {slots}",
		Remedy{Run("unless a consumer still needs a slot, drop it on {node}", "select pg_drop_replication_slot('NAME')")}},
	{DatabaseSlotAcknowledged, Info, Informs, "an operator has acknowledged the warning about the replication slot {slot} of {resource}", nil},
	{DatabaseSlotAtRisk, Info, Informs,
		"a switchover or failover of {resource} loses the replication slots {slots}",
		Remedy{Do("see docs/how-to/postgresql-logical-replication.md")}},
	{DatabaseSlotInvalid, Warning, NeedsRepair,
		"{resource} on {node} has invalidated the replication slots {slots}, so their consumers cannot continue",
		Remedy{Do("drop the slots and resynchronize their consumers"),
			Do("if the server's log says that they exceeded max_slot_wal_keep_size, consider raising it")}},
	{DatabaseSlotLags, Warning, NeedsRepair,
		"{resource} is close to invalidating the replication slots {slots}, because max_slot_wal_keep_size limits the WAL that they retain",
		Remedy{Do("let their consumers catch up, raise max_slot_wal_keep_size under 'parameters', or drop the slots if they are unused")}},
	{DatabaseSlotLost, Warning, NeedsRepair | Standing,
		"{resource} lost the replication slots {slots} when its primary changed, so their consumers may have missed changes",
		Remedy{Run("create the slots again and resynchronize their consumers, then run", "picket postgresql acknowledge-slots {group}")}},
	{DatabaseSlotNotSynced, Warning, NeedsRepair,
		"a switchover or failover of {resource} to {node} may lose the failover slots {slots}",
		Remedy{Do("keep their consumers running, and wait before a switchover"),
			Do("if this lasts, see docs/how-to/postgresql-logical-replication.md")}},
	{DatabaseSlotRemoved, Info, Informs, "the replication slot {slot} was removed from the standby of {resource} on {node}, because {why}", nil},
	{DatabaseSlotStale, Warning, NeedsRepair | Standing,
		"a promotion of {resource} has brought back the abandoned replication slots {slots} at their old positions",
		Remedy{Run("drop the slots, or check that their consumers can handle repeated changes, then run", "picket postgresql acknowledge-slots {group}")}},
	{DatabaseSubscriptionAltered, Info, Informs,
		"picket has set synchronous_commit to on for the subscription {subscription} of {resource}, so that a failover loses none of its rows", nil},
	{DatabaseSubscriptionAsync, Warning, NeedsRepair | Standing,
		"a failover of {resource} could lose rows of the subscriptions {subscriptions}, because picket could not make their commits wait for the standbys",
		Remedy{Run("run for each of them", "ALTER SUBSCRIPTION name SET (synchronous_commit = on)")}},
}
