package postgresql

import (
	"context"
	"fmt"
	"strings"

	"github.com/picket-ha/picket/resources"
)

// Examine reports what is missing on this node. If nothing is missing, it warns of the effects of taking over a
// database that is already running.
func (d *Database) Examine(ctx context.Context) *resources.Obstacle {
	if !exists(d.programPath("postgres")) || !exists(ctlCluster) {
		text := fmt.Sprintf("PostgreSQL %d is not installed in the Debian layout: run 'apt install postgresql-%[1]d'", d.Version)
		return &resources.Obstacle{Text: text, Sure: true, Absent: true, Uninstalled: true}
	}
	if err := d.load(ctx); err != nil {
		return &resources.Obstacle{Text: err.Error(), Sure: ctx.Err() == nil}
	}
	if !d.isRunningPrimary() || d.hasNoUserData() || d.rec.System != "" {
		return nil
	}
	notes, err := d.adoptionSideEffects(ctx)
	if err != nil {
		return &resources.Obstacle{Text: fmt.Sprintf("the user postgres cannot log in through the Unix socket (%v): "+
			"add 'local all postgres peer' as the first line of %s/pg_hba.conf", err, d.configDir)}
	}
	if len(notes) == 0 {
		return nil
	}
	return &resources.Obstacle{Text: strings.Join(notes, "; "), Works: true}
}

// adoptionSideEffects lists the effects that taking over the running primary would have.
func (d *Database) adoptionSideEffects(ctx context.Context) (notes []string, err error) {
	restart, err := d.settingsNeedingRestart(ctx)
	if err != nil {
		return nil, err
	}
	r, err := d.psql(ctx, `select current_setting('synchronous_standby_names') <> '',
		current_setting('synchronous_commit') not in ('on', 'remote_apply'),
		exists (select from pg_db_role_setting, unnest(setconfig) s
			where s ~* '^synchronous_commit=' and s !~* '=(on|true|yes|1|remote_apply)$')`)
	if err != nil {
		return nil, err
	}
	note := func(when bool, text string) {
		if when {
			notes = append(notes, text)
		}
	}
	note(restart != "", d.Describe()+" will be restarted once, because replication requires a change to "+restart)
	note(restart == "" && !d.control.rewindable, d.Describe()+" runs without wal_log_hints until it is restarted or moved, "+
		"so after a crash this node would need a full base backup")
	note(r[0][0] == "t", "picket will replace the current synchronous_standby_names")
	note(r[0][1] == "t" && d.MaxLoss == 0, "picket will set synchronous_commit to on, unless you configure max_loss")
	note(r[0][2] == "t" && d.MaxLoss == 0, `a role or database lowers synchronous_commit (see \drds in psql), `+
		"so its commits may be lost in a failover")
	return notes, nil
}

// settingsNeedingRestart returns a comma-separated list of the running server's settings that prevent
// replication, or "" if there are none.
func (s *diskState) settingsNeedingRestart(ctx context.Context) (string, error) {
	r, err := s.psql(ctx, `select string_agg(name, ', ' order by name) from pg_settings where case
		when name = 'listen_addresses' then setting !~ '`+wildcardAddress.String()+`'
		when name = 'wal_level' then setting = 'minimal'
		when name in ('max_wal_senders', 'max_replication_slots') then setting::int < 4 end`)
	if err != nil {
		return "", err
	}
	return r[0][0], nil
}
