package state

import "github.com/picket-ha/picket/consensus/reason"

// A Rule is a behavior that a log format introduced. Its value is the number of that format, so the rules of one
// format are equal, and they take effect together. The table in commands.go lists the commands of each format.
type Rule int

// Format returns the log format that introduced the rule.
func (r Rule) Format() int { return int(r) }

// Has reports whether the cluster has enabled the format of rule r.
func (s *State) Has(r Rule) bool { return s.FormatEnabled(r.Format()) }

func (c applyContext) has(r Rule) bool { return c.s.Has(r) }

// Supports reports whether the node's latest process implements rule r, which the cluster may not have enabled yet.
func (n *Node) Supports(r Rule) bool { return n.SupportsFormat(r.Format()) }

// MissingRuleReason returns the reason for refusing a feature, described by what, that requires rule r.
func (s *State) MissingRuleReason(what string, r Rule) reason.Reason {
	return s.FormatNotEnabledReason(what, r.Format())
}

// The rules of format 7.
const (
	// RuleLeaseRounds grants leases after a round of confirmations from the voters, without a log entry. The
	// watchdog bound is measured from the fence intent.
	RuleLeaseRounds Rule = 7
	// RuleObjectClaims reserves the objects that resources use, such as addresses and disks, and not only their IDs.
	RuleObjectClaims Rule = 7
	// RuleDevicesFollowConfig updates the devices of an open fence when the configuration changes.
	RuleDevicesFollowConfig Rule = 7
	// RuleFenceDrill lets an operator test a fence device.
	RuleFenceDrill Rule = 7
	// RulePowerCutRecords records when each fence device last cut the power.
	RulePowerCutRecords Rule = 7
	// RulePowerOnEachDevice switches every device on again, even if the machine is back on another power supply.
	RulePowerOnEachDevice Rule = 7
	// RuleStrictOffReadings accepts an off reading only after a power-off command, and the readings of several
	// power supplies only if they were taken at about the same time.
	RuleStrictOffReadings Rule = 7
	// RuleFenceAfterReboot defines how a fence continues when its machine is back with a boot that proves nothing.
	RuleFenceAfterReboot Rule = 7
	// RuleAddressExpiry lets a group whose addresses expire fail over without fencing.
	RuleAddressExpiry Rule = 7
	// RuleReservedDisks lets a file system hold a persistent reservation on its disk.
	RuleReservedDisks Rule = 7
	// RuleOtherKinds allows resources and fence devices of types for which the log has no fields.
	RuleOtherKinds Rule = 7
	// RuleAlerts records alerts and their delivery.
	RuleAlerts Rule = 7
	// RuleFailuresNameResource applies a failure only to the resource and the parameters that failed.
	RuleFailuresNameResource Rule = 7
	// RuleFailuresEndWhenRunning forgets a failed start once the group is running and would not fail back.
	RuleFailuresEndWhenRunning Rule = 7
	// RuleAddedResources tracks the resources that are added to a running group, whose failure does not stop it.
	RuleAddedResources Rule = 7
	// RuleStopFailurePolicy adds on_stop_fail, and remembers which group's failure caused a fence.
	RuleStopFailurePolicy Rule = 7
	// RuleLinksOfAbsentNodes accepts new addresses from a node that has left or was fenced.
	RuleLinksOfAbsentNodes Rule = 7
	// RuleRareConnectivityReports lets nodes repeat their connectivity reports less often.
	RuleRareConnectivityReports Rule = 7
)

// The rules of format 8.
const (
	// RuleTimedByEntries lets wall clocks decide nothing. The leader measures each time on its own clock, and
	// ends time-limited records with an entry.
	RuleTimedByEntries Rule = 8
	// RuleEvictions records when a group had to leave a node.
	RuleEvictions Rule = 8
	// RuleAdoptRunningGroup grants a new group to the node on which it already runs.
	RuleAdoptRunningGroup Rule = 8
	// RuleAddedDuringMove extends RuleAddedResources to a group that is moving.
	RuleAddedDuringMove Rule = 8
	// RuleLongHealthChecks lets a health check take longer than half of the group's stop timeout.
	RuleLongHealthChecks Rule = 8
	// RuleParallelPowerOff switches several power supplies off in parallel. The leader measures the time between
	// their readings.
	RuleParallelPowerOff Rule = 8
	// RulePowerCommandOrder keeps the power commands for one machine from conflicting across fences and leaders.
	RulePowerCommandOrder Rule = 8
	// RuleAlertDetails lets an alert list all its groups and have a link, and gives webhooks payload formats.
	RuleAlertDetails Rule = 8
	// RuleCommandIDs lets an entry carry the ID of an operator command, which is then applied only once.
	RuleCommandIDs Rule = 8
	// RuleCARotation lets an operator replace the CA.
	RuleCARotation Rule = 8
	// RuleTokenRevocation enforces the revocation of a join token in the state machine.
	RuleTokenRevocation Rule = 8
	// RuleJoinDeclaresFormat refuses a joining machine that does not declare support for the log's format.
	RuleJoinDeclaresFormat Rule = 8
	// RuleStoppedByConfig lets the configuration keep a group stopped, and records who has stopped a group.
	RuleStoppedByConfig Rule = 8
	// RuleSharedDeviceDirectories no longer reserves device directories.
	RuleSharedDeviceDirectories Rule = 8
	// RuleReplicas lets a resource have a replica or a clone on each node, and records the in-sync set.
	RuleReplicas Rule = 8
	// RuleWitnessStore lets a two-node cluster keep its witness vote in a store.
	RuleWitnessStore Rule = 8
	// RuleLastResort grants a group that would otherwise not run to a quarantined node, or to one on which it
	// exceeded its restart limit.
	RuleLastResort Rule = 8
	// RuleMoveTriedOnce cancels a move when the group fails to start on its target.
	RuleMoveTriedOnce Rule = 8
	// RuleMoveToStoppingOwner keeps a move to the node that is stopping the group.
	RuleMoveToStoppingOwner Rule = 8
	// RuleRestartEnd records the end of a restart in place.
	RuleRestartEnd Rule = 8
	// RuleReportedAges lets a node report how long a health check has been failing, and how long its daemon was down.
	RuleReportedAges Rule = 8
	// RuleHeartbeatDetails adds the Raft term and the state of the disk to heartbeats.
	RuleHeartbeatDetails Rule = 8
	// RuleEverHeardQuery lets a node ask the others whether they have ever received a heartbeat from a machine.
	RuleEverHeardQuery Rule = 8
)

// The rules of format 9.
const (
	// RuleReplicasReportAsOwners lets replicas report to the leader in the same way as owners do.
	RuleReplicasReportAsOwners Rule = 9
	// RuleReplicaPosition lets replicas report their position.
	RuleReplicaPosition Rule = 9
	// RuleOwnerRejoinsInSyncSet lets an owner return to the in-sync set.
	RuleOwnerRejoinsInSyncSet Rule = 9
	// RuleFencingByReplication lets a standby fence a synchronous primary by detaching from it.
	RuleFencingByReplication Rule = 9
	// RuleRejoinedReplicas remembers when a node that joins again left the in-sync set.
	RuleRejoinedReplicas Rule = 9
	// RuleUnexpectedPrimary refuses to grant a group while there is an unexpected primary.
	RuleUnexpectedPrimary Rule = 9
	// RuleSwitchoverTriedOnce attempts the switchover of a replicated resource only once.
	RuleSwitchoverTriedOnce Rule = 9
	// RuleDamageNumber gives the data loss of a damaged replica its own number.
	RuleDamageNumber Rule = 9
	// RuleAcceptRestoredData lets an operator accept restored data on the last in-sync node.
	RuleAcceptRestoredData Rule = 9
	// RuleReplicaSettings gives a replicated resource more keys, and settings that change without a restart.
	RuleReplicaSettings Rule = 9
	// RuleOperatorQueries lets a replica tell an operator's query from that of another replica.
	RuleOperatorQueries Rule = 9
	// RuleWALRequests lets PostgreSQL replicas ask each other about their WAL, and accept an order to recover.
	RuleWALRequests Rule = 9
	// RuleSlotLedger makes every PostgreSQL primary record its replication slots.
	RuleSlotLedger Rule = 9
	// RuleReadGroups lets a group follow a replica of another group.
	RuleReadGroups Rule = 9
	// RulePowerReturn makes a power-off pending again if its machine comes back on without a power-on command.
	RulePowerReturn Rule = 9
	// RulePowerOffBarsOnlyData lets a pending power-off keep only groups with data off a node.
	RulePowerOffBarsOnlyData Rule = 9
	// RuleStopDowntime lets an owner report when a stop removed its first resource.
	RuleStopDowntime Rule = 9
	// RuleVoteRecord records replaced and overruled witness votes.
	RuleVoteRecord Rule = 9
	// RuleDrain lets one node at a time hold the drain lock.
	RuleDrain Rule = 9
	// RuleBootstrapSecret lets machines join with a bootstrap secret, which can be revoked.
	RuleBootstrapSecret Rule = 9
	// RuleAutomaticRollback rolls a configuration back unless it is confirmed in time.
	RuleAutomaticRollback Rule = 9
	// RuleRemovedNodes records the names of removed nodes.
	RuleRemovedNodes Rule = 9
	// RuleAnnounceModes lets a virtual IP be announced with BGP, or not at all.
	RuleAnnounceModes Rule = 9
	// RuleAddressDeadline lets a node declare an address deadline, which shortens the wait for address expiry.
	RuleAddressDeadline Rule = 9
	// RuleConnectionDrain lets a group drain its connections before a planned stop.
	RuleConnectionDrain Rule = 9
	// RuleBuiltInChecks lets a resource be a built-in health check.
	RuleBuiltInChecks Rule = 9
	// RuleClientCheck lets a group have a client check, and records the moves that it causes.
	RuleClientCheck Rule = 9
	// RuleRoutedHeartbeats lets heartbeats cross routers.
	RuleRoutedHeartbeats Rule = 9
	// RuleManyInterfaces lets a connectivity report cover more than 64 interfaces.
	RuleManyInterfaces Rule = 9
	// RuleBundledReports lets the reports for several groups travel in one message.
	RuleBundledReports Rule = 9
	// RuleEarlierRounds lets a node tell a new leader about the lease rounds of earlier terms.
	RuleEarlierRounds Rule = 9
	// RuleStateChecksums lets nodes compare checksums of their states.
	RuleStateChecksums Rule = 9
	// RuleUnansweredChecks lets an owner announce a health check that has not answered.
	RuleUnansweredChecks Rule = 9
)

// The rules of format 10.
const (
	// RuleFormerOwners remembers an owner whose ownership has lapsed, until it reports its stop or is confirmed down.
	RuleFormerOwners Rule = 10
	// RuleEpochFollowsReplica gives a group the latest epoch of the group from which it takes over a promotable resource.
	RuleEpochFollowsReplica Rule = 10
	// RuleLapseFixesResources refuses to release dropped resources while their group is waiting for expiry.
	RuleLapseFixesResources Rule = 10
	// RuleOnlyListedNodesJoinSync refuses to add a node to the in-sync set unless the resource's group lists it.
	RuleOnlyListedNodesJoinSync Rule = 10
	// RuleStopPosition records where a primary has stopped, so that a replica with older data is not promoted.
	RuleStopPosition Rule = 10
	// RuleReplicaCauses lets a replica report the cause of its state as a value.
	RuleReplicaCauses Rule = 10
	// RuleMinStandbys lets writes wait while there are too few in-sync standbys.
	RuleMinStandbys Rule = 10
	// RuleAsyncNodes lets a group have replicas for which no write waits, and a node join without ever voting.
	RuleAsyncNodes Rule = 10
	// RuleKeepWithoutQuorum lets a group keep running when its owner loses quorum.
	RuleKeepWithoutQuorum Rule = 10
	// RulePreferences lets a group prefer to run apart from other groups, or to recover beside one.
	RulePreferences Rule = 10
	// RuleServiceDeadline lets the deadline cover a group's services, and records whether it does.
	RuleServiceDeadline Rule = 10
	// RuleStuckStartCounts records a failed start even if the stop that follows it fails too.
	RuleStuckStartCounts Rule = 10
	// RuleNoDrainForOwnCopy omits the drain time for a database that tolerates the late writes of a fenced node.
	RuleNoDrainForOwnCopy Rule = 10
	// RuleStorageStacks lets a group reserve disks for the resources that are stored on them.
	RuleStorageStacks Rule = 10
	// RuleReplicatedDisks allows 'proof: replication' for DRBD and for the resources that are stored on it.
	RuleReplicatedDisks Rule = 10
	// RulePoolPause lets a resource pause a connection pool during a switchover.
	RulePoolPause Rule = 10
	// RuleStructuredAlerts stores the parts of an alert item, and not only its sentences.
	RuleStructuredAlerts Rule = 10
	// RuleOutagesPage lets an alert move open topics to a new incident, and an outage displace another topic.
	RuleOutagesPage Rule = 10
	// RuleReportedProbes lets an owner report every failed probe, which an older leader would take for an outage.
	RuleReportedProbes Rule = 10
	// RuleAlertKeepalive lets an alert target be a dead man's switch.
	RuleAlertKeepalive Rule = 10
	// RuleReplacedResources records that an added resource takes the place of another, so that its failure counts as an outage.
	RuleReplacedResources Rule = 10
)

// The rules of format 11.
const (
	// RulePrivateReplication lets a database refuse replication without TLS, which an older standby may be using.
	RulePrivateReplication Rule = 11
	// RuleDrillProvesIdentity lets a drill show that a fence device without a UUID controls its machine.
	RuleDrillProvesIdentity Rule = 11
	// RuleUncoveredNeedsFencing makes a group need fencing while a service that serves its data escapes the deadline.
	RuleUncoveredNeedsFencing Rule = 11
	// RuleArgumentFiles lets a program receive an argument or a recipient from a file.
	RuleArgumentFiles Rule = 11
	// RuleRollbackKeepsModes makes an automatic rollback wait while it would end a mode or a ban that an operator has set.
	RuleRollbackKeepsModes Rule = 11
	// RuleBootstrapSecretExpires limits the time for which a bootstrap secret is valid.
	RuleBootstrapSecretExpires Rule = 11
	// RuleFormerOwnersBindConfig refuses a configuration that promises a single instance of what a former owner may still run.
	RuleFormerOwnersBindConfig Rule = 11
	// RuleUnreplicatedData lets a primary report the data that a switchover would lose, and a move accept that loss.
	RuleUnreplicatedData Rule = 11
	// RuleFailoverCancelsMove ends the pending move of a replicated resource when its owner fails.
	RuleFailoverCancelsMove Rule = 11
	// RuleStandbyByDefault makes the writes of three or more PostgreSQL replicas require a standby, and lets no minimum apply
	// before the standbys have first been in sync.
	RuleStandbyByDefault Rule = 11
	// RuleConfirmedPosition lets a running primary record a position that the in-sync set has reached.
	RuleConfirmedPosition Rule = 11
	// RuleStalledStandbys lets a primary keep a stalled standby in the in-sync set if its removal would release no write.
	RuleStalledStandbys Rule = 11
	// RuleFirstStartAwaitsStopped makes the first grant wait for every stopped replica, which has not examined its data.
	RuleFirstStartAwaitsStopped Rule = 11
	// RuleManageRemovedGroup lets an operator manage a group again that the configuration no longer has.
	RuleManageRemovedGroup Rule = 11
	// RuleLoginCheck allows checks that log in to PostgreSQL.
	RuleLoginCheck Rule = 11
	// RuleNotices lets the leader tell an owner that does not store the log to stop a group, and lets owners report their clients.
	RuleNotices Rule = 11
	// RuleMissedDeadlinesEvict delays the failback to a node that has lost a group by missing a deadline.
	RuleMissedDeadlinesEvict Rule = 11
	// RuleReplacementTriesNodes records the nodes on which a resource that replaces another has failed to start.
	RuleReplacementTriesNodes Rule = 11
)
