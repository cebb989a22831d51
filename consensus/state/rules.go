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
	// ruleLeaseRounds grants leases after a round of confirmations from the voters, without a log entry. The
	// watchdog bound is measured from the fence intent.
	ruleLeaseRounds Rule = 7
	// ruleObjectClaims reserves the objects that resources use, such as addresses and disks, and not only their IDs.
	ruleObjectClaims Rule = 7
	// ruleDevicesFollowConfig updates the devices of an open fence when the configuration changes.
	ruleDevicesFollowConfig Rule = 7
	// ruleFenceDrill lets an operator test a fence device.
	ruleFenceDrill Rule = 7
	// rulePowerCutRecords records when each fence device last cut the power.
	rulePowerCutRecords Rule = 7
	// rulePowerOnEachDevice switches every device on again, even if the machine is back on another power supply.
	rulePowerOnEachDevice Rule = 7
	// ruleStrictOffReadings accepts an off reading only after a power-off command, and the readings of several
	// power supplies only if they were taken at about the same time.
	ruleStrictOffReadings Rule = 7
	// ruleAddressExpiry lets a group whose addresses expire fail over without fencing.
	ruleAddressExpiry Rule = 7
	// ruleReservedDisks lets a file system hold a persistent reservation on its disk.
	ruleReservedDisks Rule = 7
	// ruleOtherKinds allows resources and fence devices of types for which the log has no fields.
	ruleOtherKinds Rule = 7
	// ruleAlerts records alerts and their delivery.
	ruleAlerts Rule = 7
	// ruleFailuresNameResource applies a failure only to the resource and the parameters that failed.
	ruleFailuresNameResource Rule = 7
	// ruleFailuresEndWhenRunning forgets a failed start once the group is running and would not fail back.
	ruleFailuresEndWhenRunning Rule = 7
	// ruleAddedResources tracks the resources that are added to a running group, whose failure does not stop it.
	ruleAddedResources Rule = 7
	// ruleStopFailurePolicy adds on_stop_fail, and remembers which group's failure caused a fence.
	ruleStopFailurePolicy Rule = 7
	// ruleLinksOfAbsentNodes accepts new addresses from a node that has left or was fenced.
	ruleLinksOfAbsentNodes Rule = 7
)

// The rules of format 8.
const (
	// ruleTimedByEntries lets wall clocks decide nothing. The leader measures each time on its own clock, and
	// ends time-limited records with an entry.
	ruleTimedByEntries Rule = 8
	// ruleEvictions records when a group had to leave a node.
	ruleEvictions Rule = 8
	// ruleAdoptRunningGroup grants a new group to the node on which it already runs.
	ruleAdoptRunningGroup Rule = 8
	// ruleAddedDuringMove extends ruleAddedResources to a group that is moving.
	ruleAddedDuringMove Rule = 8
	// ruleLongHealthChecks lets a health check take longer than half of the group's stop timeout.
	ruleLongHealthChecks Rule = 8
	// ruleParallelPowerOff switches several power supplies off in parallel. The leader measures the time between
	// their readings.
	ruleParallelPowerOff Rule = 8
	// rulePowerCommandOrder keeps the power commands for one machine from conflicting across fences and leaders.
	rulePowerCommandOrder Rule = 8
	// ruleAlertDetails lets an alert list all its groups and have a link, and gives webhooks payload formats.
	ruleAlertDetails Rule = 8
	// ruleCommandIDs lets an entry carry the ID of an operator command, which is then applied only once.
	ruleCommandIDs Rule = 8
	// ruleStoppedByConfig lets the configuration keep a group stopped, and records who has stopped a group.
	ruleStoppedByConfig Rule = 8
	// ruleSharedDeviceDirectories no longer reserves device directories.
	ruleSharedDeviceDirectories Rule = 8
	// ruleReplicas lets a resource have a replica or a clone on each node, and records the in-sync set.
	ruleReplicas Rule = 8
	// ruleLastResort grants a group that would otherwise not run to a quarantined node, or to one on which it
	// exceeded its restart limit.
	ruleLastResort Rule = 8
	// ruleMoveTriedOnce cancels a move when the group fails to start on its target.
	ruleMoveTriedOnce Rule = 8
	// ruleMoveToStoppingOwner keeps a move to the node that is stopping the group.
	ruleMoveToStoppingOwner Rule = 8
	// ruleRestartEnd records the end of a restart in place.
	ruleRestartEnd Rule = 8
)

// The rules of format 9.
const (
	// ruleReplicaPosition lets replicas report their position.
	ruleReplicaPosition Rule = 9
	// ruleOwnerRejoinsInSyncSet lets an owner return to the in-sync set.
	ruleOwnerRejoinsInSyncSet Rule = 9
	// ruleFencingByReplication lets a standby fence a synchronous primary by detaching from it.
	ruleFencingByReplication Rule = 9
	// ruleRejoinedReplicas remembers when a node that joins again left the in-sync set.
	ruleRejoinedReplicas Rule = 9
	// ruleUnexpectedPrimary refuses to grant a group while there is an unexpected primary.
	ruleUnexpectedPrimary Rule = 9
	// ruleSwitchoverTriedOnce attempts the switchover of a replicated resource only once.
	ruleSwitchoverTriedOnce Rule = 9
	// ruleDamageNumber gives the data loss of a damaged replica its own number.
	ruleDamageNumber Rule = 9
	// ruleAcceptRestoredData lets an operator accept restored data on the last in-sync node.
	ruleAcceptRestoredData Rule = 9
	// ruleReplicaSettings gives a replicated resource more keys, and settings that change without a restart.
	ruleReplicaSettings Rule = 9
	// ruleReadGroups lets a group follow a replica of another group.
	ruleReadGroups Rule = 9
	// rulePowerReturn makes a power-off pending again if its machine comes back on without a power-on command.
	rulePowerReturn Rule = 9
	// rulePowerOffBarsOnlyData lets a pending power-off keep only groups with data off a node.
	rulePowerOffBarsOnlyData Rule = 9
	// ruleDrain lets one node at a time hold the drain lock.
	ruleDrain Rule = 9
	// ruleAutomaticRollback rolls a configuration back unless it is confirmed in time.
	ruleAutomaticRollback Rule = 9
	// ruleRemovedNodes records the names of removed nodes.
	ruleRemovedNodes Rule = 9
	// ruleAnnounceModes lets a virtual IP be announced with BGP, or not at all.
	ruleAnnounceModes Rule = 9
	// ruleAddressDeadline lets a node declare an address deadline, which shortens the wait for address expiry.
	ruleAddressDeadline Rule = 9
	// ruleConnectionDrain lets a group drain its connections before a planned stop.
	ruleConnectionDrain Rule = 9
	// ruleBuiltInChecks lets a resource be a built-in health check.
	ruleBuiltInChecks Rule = 9
	// ruleClientCheck lets a group have a client check, and records the moves that it causes.
	ruleClientCheck Rule = 9
)

// The rules of format 10.
const (
	// ruleFormerOwners remembers an owner whose ownership has lapsed, until it reports its stop or is confirmed down.
	ruleFormerOwners Rule = 10
	// ruleEpochFollowsReplica gives a group the latest epoch of the group from which it takes over a promotable resource.
	ruleEpochFollowsReplica Rule = 10
	// ruleLapseFixesResources refuses to release dropped resources while their group is waiting for expiry.
	ruleLapseFixesResources Rule = 10
	// ruleOnlyListedNodesJoinSync refuses to add a node to the in-sync set unless the resource's group lists it.
	ruleOnlyListedNodesJoinSync Rule = 10
	// ruleStopPosition records where a primary has stopped, so that a replica with older data is not promoted.
	ruleStopPosition Rule = 10
	// ruleReplicaCauses lets a replica report the cause of its state as a value.
	ruleReplicaCauses Rule = 10
	// ruleMinStandbys lets writes wait while there are too few in-sync standbys.
	ruleMinStandbys Rule = 10
	// ruleAsyncNodes lets a group have replicas for which no write waits, and a node join without ever voting.
	ruleAsyncNodes Rule = 10
	// ruleKeepWithoutQuorum lets a group keep running when its owner loses quorum.
	ruleKeepWithoutQuorum Rule = 10
	// rulePreferences lets a group prefer to run apart from other groups, or to recover beside one.
	rulePreferences Rule = 10
	// ruleServiceDeadline lets the deadline cover a group's services, and records whether it does.
	ruleServiceDeadline Rule = 10
	// ruleStuckStartCounts records a failed start even if the stop that follows it fails too.
	ruleStuckStartCounts Rule = 10
	// ruleNoDrainForOwnCopy omits the drain time for a database that tolerates the late writes of a fenced node.
	ruleNoDrainForOwnCopy Rule = 10
	// ruleStorageStacks lets a group reserve disks for the resources that are stored on them.
	ruleStorageStacks Rule = 10
	// ruleReplicatedDisks allows 'proof: replication' for DRBD and for the resources that are stored on it.
	ruleReplicatedDisks Rule = 10
	// rulePoolPause lets a resource pause a connection pool during a switchover.
	rulePoolPause Rule = 10
	// ruleStructuredAlerts stores the parts of an alert item, and not only its sentences.
	ruleStructuredAlerts Rule = 10
	// ruleOutagesPage lets an alert move open topics to a new incident, and an outage displace another topic.
	ruleOutagesPage Rule = 10
	// ruleAlertKeepalive lets an alert target be a dead man's switch.
	ruleAlertKeepalive Rule = 10
	// ruleReplacedResources records that an added resource takes the place of another, so that its failure counts as an outage.
	ruleReplacedResources Rule = 10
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
