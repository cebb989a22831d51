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
