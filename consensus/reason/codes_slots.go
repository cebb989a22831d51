package reason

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
