package reason

// Log codes of the daemon process.
const (
	AccessDenied         Code = "ACCESS_DENIED"
	DaemonCloseFailed    Code = "DAEMON_CLOSE_FAILED"
	DaemonFatal          Code = "DAEMON_FATAL"
	DescriptorsInherited Code = "DESCRIPTORS_INHERITED"
	EventLoopStalled     Code = "EVENT_LOOP_STALLED"
	EventReaderSlow      Code = "EVENT_READER_SLOW"
	InternalError        Code = "INTERNAL_ERROR"
	LauncherUnavailable  Code = "LAUNCHER_UNAVAILABLE"
	LibraryMessage       Code = "LIBRARY_MESSAGE"
	LogLinesDropped      Code = "LOG_LINES_DROPPED"
	MachineUUIDUnknown   Code = "MACHINE_UUID_UNKNOWN"
	MetricsExposed       Code = "METRICS_EXPOSED"
	PrimarySilenced      Code = "PRIMARY_SILENCED"
	RealtimeUnavailable  Code = "REALTIME_UNAVAILABLE"
	ReloadFailed         Code = "RELOAD_FAILED"
	ResetFailed          Code = "RESET_FAILED"
	SettingsNotApplied   Code = "SETTINGS_NOT_APPLIED"
	SocketPermissions    Code = "SOCKET_PERMISSIONS"
	StateFileNotSaved    Code = "STATE_FILE_NOT_SAVED"
	StateFileUnreadable  Code = "STATE_FILE_UNREADABLE"
	StatusScriptFailed   Code = "STATUS_SCRIPT_FAILED"
	SystemdRequestFailed Code = "SYSTEMD_REQUEST_FAILED"
	WebCertNotRenewed    Code = "WEB_CERT_NOT_RENEWED"
)

// Log codes of membership, Raft and the witness server.
const (
	JoinRefused             Code = "JOIN_REFUSED"
	LeaderCommitStalled     Code = "LEADER_COMMIT_STALLED"
	NodeBeingReplaced       Code = "NODE_BEING_REPLACED"
	RaftChangeFailed        Code = "RAFT_CHANGE_FAILED"
	RaftReserveFailed       Code = "RAFT_RESERVE_FAILED"
	RollbackCheckIncomplete Code = "ROLLBACK_CHECK_INCOMPLETE"
	StandbyNotRestored      Code = "STANDBY_NOT_RESTORED"
	TokenNotRevoked         Code = "TOKEN_NOT_REVOKED"
	WitnessFileFailed       Code = "WITNESS_FILE_FAILED"
	WitnessFileRestored     Code = "WITNESS_FILE_RESTORED"
)

// Log codes of the network.
const (
	ConnectionFailed   Code = "CONNECTION_FAILED"
	ConnectionRejected Code = "CONNECTION_REJECTED"
	HeartbeatDropped   Code = "HEARTBEAT_DROPPED"
	HeartbeatNotSent   Code = "HEARTBEAT_NOT_SENT"
	LinkUnusable       Code = "LINK_UNUSABLE"
	NameLookupFailed   Code = "NAME_LOOKUP_FAILED"
	NetworkWatchFailed Code = "NETWORK_WATCH_FAILED"
)

// Log codes of fencing and the watchdog.
const (
	FenceAttemptFailed  Code = "FENCE_ATTEMPT_FAILED"
	FenceLogoutFailed   Code = "FENCE_LOGOUT_FAILED"
	WatchdogNotDisarmed Code = "WATCHDOG_NOT_DISARMED"
)

// Log codes of resources.
const (
	ActionStillRunning      Code = "ACTION_STILL_RUNNING"
	AgentWarning            Code = "AGENT_WARNING"
	DatabaseRestarted       Code = "DATABASE_RESTARTED"
	DiskNotClaimed          Code = "DISK_NOT_CLAIMED"
	FilesystemErrors        Code = "FILESYSTEM_ERRORS"
	FilesystemFull          Code = "FILESYSTEM_FULL"
	KillFailed              Code = "KILL_FAILED"
	MountPointNotEmpty      Code = "MOUNT_POINT_NOT_EMPTY"
	ProcessTrackingFailed   Code = "PROCESS_TRACKING_FAILED"
	ReplicaActionFailed     Code = "REPLICA_ACTION_FAILED"
	ReservationIncomplete   Code = "RESERVATION_INCOMPLETE"
	ResourceAlreadyActive   Code = "RESOURCE_ALREADY_ACTIVE"
	ResourceCheckIncomplete Code = "RESOURCE_CHECK_INCOMPLETE"
	ResourceDegraded        Code = "RESOURCE_DEGRADED"
	ForeignResourceKept     Code = "FOREIGN_RESOURCE_KEPT"
	ScriptStatusUnreliable  Code = "SCRIPT_STATUS_UNRELIABLE"
	StartInForeground       Code = "START_IN_FOREGROUND"
	StopForced              Code = "STOP_FORCED"
	StopInferred            Code = "STOP_INFERRED"
	UnitAutostarts          Code = "UNIT_AUTOSTARTS"
	UnitNotStartable        Code = "UNIT_NOT_STARTABLE"
	UnmountBlocked          Code = "UNMOUNT_BLOCKED"
	VIPReconfigured         Code = "VIP_RECONFIGURED"
	VIPUpdateFailed         Code = "VIP_UPDATE_FAILED"
)
