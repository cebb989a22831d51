package config

import (
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
)

// MaxInAll is the former name of [MaxTotalResources].
//
// Deprecated: Use [MaxTotalResources] instead.
const MaxInAll = MaxTotalResources

// MaxNamed is the former name of [MaxConstraintRefs].
//
// Deprecated: Use [MaxConstraintRefs] instead.
const MaxNamed = MaxConstraintRefs

// Lost is the former name of [MissedAddition].
//
// Deprecated: Use [MissedAddition] instead.
type Lost = MissedAddition

// Older is the former name of [FindMissedAdditions].
//
// Deprecated: Use [FindMissedAdditions] instead.
func Older(versions []Version, c Cluster) []MissedAddition { return FindMissedAdditions(versions, c) }

// Missing is the former name of [RemovedGroupsAndResources].
//
// Deprecated: Use [RemovedGroupsAndResources] instead.
func Missing(from *state.Config, to *state.Config) []Thing {
	return RemovedGroupsAndResources(from, to)
}

// Page is the former name of [Node.WebURL].
//
// Deprecated: Use [Node.WebURL] instead.
func (n Node) Page() string { return n.WebURL() }

// Anew is the former name of [Paths.RejoinInstructions].
//
// Deprecated: Use [Paths.RejoinInstructions] instead.
func (p Paths) Anew(node string) string { return p.RejoinInstructions(node) }

// EventsOld is the former name of [OldEventsFile].
//
// Deprecated: Use [OldEventsFile] instead.
const EventsOld = OldEventsFile

// Least is the former name of [RequiredTimes].
//
// Deprecated: Use [RequiredTimes] instead.
type Least = RequiredTimes

// Unroomy is the former name of [RemoveKillMargin].
//
// Deprecated: Use [RemoveKillMargin] instead.
func Unroomy(d time.Duration) time.Duration { return RemoveKillMargin(d) }

// AtAlert is the former name of [Cluster.DiagAtAlert].
//
// Deprecated: Use [Cluster.DiagAtAlert] instead.
func (c Cluster) AtAlert(id string) Diag { return c.DiagAtAlert(id) }

// AtResource is the former name of [Cluster.DiagAtResource].
//
// Deprecated: Use [Cluster.DiagAtResource] instead.
func (c Cluster) AtResource(r ids.Resource) Diag { return c.DiagAtResource(r) }

// AtFence is the former name of [Cluster.DiagAtFenceDevice].
//
// Deprecated: Use [Cluster.DiagAtFenceDevice] instead.
func (c Cluster) AtFence(n ids.Node, device string) Diag { return c.DiagAtFenceDevice(n, device) }

// AtWatchdog is the former name of [Cluster.DiagAtWatchdog].
//
// Deprecated: Use [Cluster.DiagAtWatchdog] instead.
func (c Cluster) AtWatchdog(n ids.Node) Diag { return c.DiagAtWatchdog(n) }

// ParseStored is the former name of [ParseStoredCluster].
//
// Deprecated: Use [ParseStoredCluster] instead.
func ParseStored(name string, data []byte) (Cluster, error) { return ParseStoredCluster(name, data) }

// Head is the former name of [Diag.OneLine].
//
// Deprecated: Use [Diag.OneLine] instead.
func (d Diag) Head() string { return d.OneLine() }

// Externalise is the former name of [ExternalizePasswords].
//
// Deprecated: Use [ExternalizePasswords] instead.
func Externalise(name string, c Cluster, dir string) (Cluster, []PasswordFile, error) {
	return ExternalizePasswords(name, c, dir)
}

// SecretsOf is the former name of [FindSecrets].
//
// Deprecated: Use [FindSecrets] instead.
func SecretsOf(text string) Secrets { return FindSecrets(text) }

// CheckWatchdog is the former name of [CheckWatchdogSetting].
//
// Deprecated: Use [CheckWatchdogSetting] instead.
func CheckWatchdog(s string) error { return CheckWatchdogSetting(s) }

// CheckInterface is the former name of [CheckInterfaceName].
//
// Deprecated: Use [CheckInterfaceName] instead.
func CheckInterface(name string) error { return CheckInterfaceName(name) }
