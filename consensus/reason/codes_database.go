package reason

// The codes that concern the configuration of a PostgreSQL resource.
const (
	DatabaseConfigInvalid     Code = "DATABASE_CONFIG_INVALID"
	DatabaseFileChanged       Code = "DATABASE_FILE_CHANGED"
	DatabaseNodesDiffer       Code = "DATABASE_NODES_DIFFER"
	DatabaseRestartPending    Code = "DATABASE_RESTART_PENDING"
	DatabaseSessionsEnded     Code = "DATABASE_SESSIONS_ENDED"
	DatabaseSettingOverridden Code = "DATABASE_SETTING_OVERRIDDEN"
	DatabaseSettingRemoved    Code = "DATABASE_SETTING_REMOVED"
	DatabaseSettingsRejected  Code = "DATABASE_SETTINGS_REJECTED"
	DatabaseStandbyRestart    Code = "DATABASE_STANDBY_RESTART"
)

var databaseCatalogue = []Entry{
	{DatabaseConfigInvalid, Warning,
		"{resource} may fail to reload, restart or take over on {node}, because its configuration is invalid: {what}",
		"correct it on {node}"},
	{DatabaseFileChanged, Info, "on {node}, picket has {what} in {file}; the original file is kept as {copy}", ""},
	{DatabaseNodesDiffer, Warning,
		"{resource} may behave differently after a failover, because its nodes differ in {what}",
		"set the parameters under 'parameters' and install the same packages on all nodes, or list intended differences under 'may_differ'; " +
			"to see all differences, run: picket postgresql status {group}"},
	{DatabaseRestartPending, Info,
		"{resource} has changes that take effect only after a restart on {what}",
		"when you can accept a short interruption of the database, run: picket postgresql restart {group} --pending"},
	{DatabaseSessionsEnded, Info,
		"on {node}, picket has ended {count} of the sessions of {resource}, because queries blocked WAL replay during a change of the primary", ""},
	{DatabaseSettingOverridden, Warning,
		"settings of {resource} on {node} have no effect: {settings}",
		"set parameters for all nodes under 'parameters' in the cluster configuration"},
	{DatabaseSettingRemoved, Warning,
		"{settings} was removed from {file} on {node}, because replication or the cluster configuration requires other values; the lines are kept in {copy}",
		"set parameters for all nodes under 'parameters' in the cluster configuration"},
	{DatabaseSettingsRejected, Warning,
		"{resource} keeps its previous settings on {node}, because PostgreSQL rejects those of the cluster configuration: {what}",
		"correct the cluster configuration, or install what is missing on {node}"},
	{DatabaseStandbyRestart, Info, "the standby of {resource} on {node} is being restarted, because {why}", ""},
}
