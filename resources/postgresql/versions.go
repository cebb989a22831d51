package postgresql

import (
	"fmt"

	"github.com/picket-ha/picket/internal/lazyregexp"
)

// This file has everything that picket decides by the major version. Before you raise newestVersion, read the release notes, and
// run TestOtherVersions with it.

const (
	// minVersion is the first version in which a standby can change its primary without a restart, and in which the WAL that a slot
	// retains can be limited.
	minVersion    = 13
	newestVersion = 19
)

// A feature is the major version that has introduced it.
type feature int

const (
	idleSessionTimeout feature = 14
	archiveLibrary     feature = 15
	rewindConfigFile   feature = 15
	// rewindFindsTimeline means that pg_rewind needs no checkpoint on the newest timeline of either server.
	rewindFindsTimeline feature = 16
	decodingOnStandby   feature = 16
	failoverSlots       feature = 17
	transactionTimeout  feature = 17
	// separateOriginsLimit adds originsLimit. Until then, max_replication_slots also limits the replication origins.
	separateOriginsLimit feature = 18
	// decodingOnDemand allows logical slots with wal_level = replica.
	decodingOnDemand feature = 19
	// conflictDetection adds conflictSlot.
	conflictDetection feature = 19
)

// waitsForPin is true for a row of pg_stat_activity whose process waits until no other has a buffer pinned. Version 19 has the second name.
const waitsForPin = "wait_event in ('BufferPin', 'BufferCleanup')"

// refusedConnection matches the message of a client program that could not connect. Versions before 15 say "fatal", and 13 does not name the server.
var refusedConnection = lazyregexp.New(`pg_\w+: (error|fatal): (connection to server at |FATAL: )`)

func (o options) has(f feature) bool { return o.Version >= int(f) }

// isKnownVersion is false for a version whose rules may have changed. picket then does not lower limits, which overrides a safety check
// of the server.
func (o options) isKnownVersion() bool { return o.Version <= newestVersion }

func (o options) versionNotes() []string {
	if o.isKnownVersion() {
		return nil
	}
	return []string{fmt.Sprintf("picket knows PostgreSQL only up to version %d, so it will not lower limits such as max_connections, and may "+
		"miss other changes of version %d: test a switchover and a failover, and upgrade picket", newestVersion, o.Version)}
}
