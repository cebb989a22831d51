package postgresql

import (
	"context"
	"fmt"
	"maps"

	"github.com/picket-ha/picket/resources"
)

// This file covers the ways to weaken a commit that picket's configuration file cannot override.

// withSafeWrites adds the parameters to a server's command line that must not be off for a moment, as ALTER SYSTEM would allow. Turning
// them on again does not protect what was written in between.
func withSafeWrites(overrides settings) settings {
	all := settings{"fsync": "on", "full_page_writes": "on"}
	maps.Copy(all, overrides)
	return all
}

// unsafeOptionCondition selects the rows of pg_settings for options with which someone else has started the server, and that can lose
// commits. Only a restart removes them.
func (p instanceConfig) unsafeOptionCondition() string {
	condition := "name in ('fsync', 'full_page_writes') and setting = 'off'"
	if p.MaxLoss == 0 {
		condition += " or name = 'synchronous_standby_names' or name = 'synchronous_commit' and setting not in ('on', 'remote_apply')"
	}
	return "source = 'command line' and (" + condition + ")"
}

func (d *dbServer) hasUnsafeOptions(ctx context.Context) bool {
	r, err := d.query(ctx, "select count(*) > 0 from pg_settings where "+d.unsafeOptionCondition())
	return err == nil && r[0][0] == "t"
}

// durabilityObstacle returns what lets a running primary acknowledge commits that it can lose, or nil. A synchronous_commit for one role
// is left to the user, like that of a session.
func (d *Database) durabilityObstacle(ctx context.Context) *resources.Obstacle {
	if !d.isRunningPrimary() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*queryTimeout)
	defer cancel()
	r, err := d.queryOnce(ctx, `select (select string_agg(name, ', ' order by name) from pg_settings where `+d.unsafeOptionCondition()+`),
		(select min(translate(coalesce('DATABASE ' || quote_ident(datname), 'ROLE ALL'), e'|\n', '??'))
			from pg_db_role_setting left join pg_database d on d.oid = setdatabase, unnest(setconfig) s
			where setrole = 0 and s ~* '^synchronous_commit=' and s !~* '=(on|true|yes|1|remote_apply)$'),
		(select min(application_name) from pg_stat_replication join pg_replication_slots on active_pid = pid
			where slot_type = 'logical' and strpos(lower(current_setting('synchronous_standby_names')), lower('"' || application_name || '"')) > 0)`)
	if err != nil {
		return nil // The health check reports a server that does not respond.
	}
	switch options, scope, consumer, isManaged := r[0][0], r[0][1], r[0][2], d.rec.System != ""; {
	case options != "" && isManaged: // An adoption restarts the server.
		return &resources.Obstacle{Unsafe: true, Text: fmt.Sprintf("the server was started with %s on its command line, so it can lose "+
			"commits: restart it with 'picket group restart'", options)}
	case d.MaxLoss > 0:
	case scope != "":
		return &resources.Obstacle{Unsafe: true, TwoNodes: true, Text: fmt.Sprintf("synchronous_commit is lowered for every role, so a "+
			"failover can lose commits: run 'ALTER %s RESET synchronous_commit' and lower it only for the roles whose commits you can "+
			"lose, or set max_loss", scope)}
	case consumer != "" && isManaged:
		return &resources.Obstacle{Unsafe: true, TwoNodes: true, Text: fmt.Sprintf("a logical replication client uses the name of the "+
			"node %s, so it confirms commits in place of a standby: give its connection another application_name", consumer)}
	}
	return nil
}
