package reason

// The codes that concern the replication slots and subscriptions of a PostgreSQL resource.
const (
	DatabaseSlotAbandoned     Code = "DATABASE_SLOT_ABANDONED"
	DatabaseSlotAcknowledged  Code = "DATABASE_SLOT_ACKNOWLEDGED"
	DatabaseSlotAtRisk        Code = "DATABASE_SLOT_AT_RISK"
	DatabaseSlotInvalid       Code = "DATABASE_SLOT_INVALID"
	DatabaseSlotLags          Code = "DATABASE_SLOT_LAGS"
	DatabaseSlotLost          Code = "DATABASE_SLOT_LOST"
	DatabaseSlotNotSynced     Code = "DATABASE_SLOT_NOT_SYNCED"
	DatabaseSlotRemoved       Code = "DATABASE_SLOT_REMOVED"
	DatabaseSlotStale         Code = "DATABASE_SLOT_STALE"
	DatabaseSubscriptionAsync Code = "DATABASE_SUBSCRIPTION_ASYNC"
)

const adviceAcknowledgeSlots = "then run: picket postgresql acknowledge-slots {group}"

var slotCatalogue = []Entry{
	{DatabaseSlotAbandoned, Warning,
		"the standby of {resource} on {node} retains WAL for the unused replication slots {slots}",
		"unless a consumer still needs a slot, drop it on {node}: select pg_drop_replication_slot('NAME')"},
	{DatabaseSlotAcknowledged, Info, "an operator has acknowledged the warning about the replication slot {slot} of {resource}", ""},
	{DatabaseSlotAtRisk, Info,
		"a switchover or failover of {resource} loses the replication slots {slots}",
		"see docs/how-to/postgresql-logical-replication.md"},
	{DatabaseSlotInvalid, Warning,
		"{resource} on {node} has invalidated the replication slots {slots}, so their consumers cannot continue",
		"drop the slots and resynchronize their consumers; if the server's log says that they exceeded max_slot_wal_keep_size, consider raising it"},
	{DatabaseSlotLags, Warning,
		"{resource} is close to invalidating the replication slots {slots}, because max_slot_wal_keep_size limits the WAL that they retain",
		"let their consumers catch up, raise max_slot_wal_keep_size under 'parameters', or drop the slots if they are unused"},
	{DatabaseSlotLost, Warning,
		"{resource} lost the replication slots {slots} when its primary changed, so their consumers may have missed changes",
		"create the slots again and resynchronize their consumers, " + adviceAcknowledgeSlots},
	{DatabaseSlotNotSynced, Warning,
		"a switchover or failover of {resource} to {node} may lose the failover slots {slots}",
		"keep their consumers running, and wait before a switchover; if this lasts, see docs/how-to/postgresql-logical-replication.md"},
	{DatabaseSlotRemoved, Info, "the replication slot {slot} was removed from the standby of {resource} on {node}, because {why}", ""},
	{DatabaseSlotStale, Warning,
		"a promotion of {resource} has brought back the abandoned replication slots {slots} at their old positions",
		"drop the slots, or check that their consumers can handle repeated changes, " + adviceAcknowledgeSlots},
	{DatabaseSubscriptionAsync, Warning,
		"a failover of {resource} could lose rows of the subscriptions {subscriptions}, because their commits do not wait for the standbys",
		"run for each of them: ALTER SUBSCRIPTION name SET (synchronous_commit = on)"},
}
