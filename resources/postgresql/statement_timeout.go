package postgresql

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/picket-ha/picket/consensus/reason"
)

// The timer of statement_timeout is still running while a COMMIT PREPARED, or a commit in a procedure, waits for the standbys. Like
// any cancellation, it ends that wait with a success (SyncRepWaitForLSN in syncrep.c).

// statementTimeoutsQuery lists each value that ALTER ROLE or ALTER DATABASE has set, and what it applies to.
const statementTimeoutsQuery = `select split_part(setting, '=', 2), translate(coalesce(nullif(concat_ws(' in ',
		'role ' || quote_ident(rolname), 'database ' || quote_ident(datname)), ''), 'all roles'), e'|\n', '??')
	from pg_db_role_setting left join pg_roles r on r.oid = setrole left join pg_database d on d.oid = setdatabase, unnest(setconfig) setting
	where setting ~* '^statement_timeout=' order by 2`

// statementTimeouts lists what has a statement_timeout, given the server's settings and the rows of statementTimeoutsQuery.
func statementTimeouts(server settings, rows [][]string) (list []string) {
	for _, row := range slices.Concat([][]string{{server["statement_timeout"], "the server"}}, rows) {
		if strings.ContainsAny(row[0], "123456789") {
			list = append(list, row[1])
		}
	}
	return list
}

// statementTimeoutNotes returns the warning for Examine, if there is one.
func (d *dbServer) statementTimeoutNotes(ctx context.Context) []string {
	if d.MaxLoss > 0 {
		return nil
	}
	server := d.files.values()
	maps.Copy(server, d.declared.Parameters)
	var rows [][]string
	if d.isRunningPrimary() {
		rows, _ = d.psql(ctx, statementTimeoutsQuery) // The primary reports the same as a condition later.
	}
	list := statementTimeouts(server, rows)
	if len(list) == 0 {
		return nil
	}
	why := reason.New(reason.DatabaseStatementTimeout, "resource", d.Describe(), "what", summarize(list))
	return []string{why.Text() + ": " + why.Advice()}
}
