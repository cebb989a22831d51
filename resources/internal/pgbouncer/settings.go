package pgbouncer

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/picket-ha/picket/resources/process"
)

// whyCannotPause returns the setting of PgBouncer that would make a pause fail, with its remedy, or "".
func (c *console) whyCannotPause(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	config, modes, usersHaveModes := map[string]string{}, map[string]string{}, false
	err := cmp.Or(
		c.exec(ctx, "SHOW CONFIG", func(row map[string]string) { config[row["key"]] = row["value"] }),
		c.exec(ctx, "SHOW DATABASES", func(row map[string]string) { modes[row["name"]] = row["pool_mode"] }),
		c.exec(ctx, "SHOW USERS", func(row map[string]string) { usersHaveModes = usersHaveModes || row["pool_mode"] != "" }))
	if err != nil {
		return "", err
	}
	if !slices.Contains(strings.FieldsFunc(config["admin_users"], func(r rune) bool { return r == ',' || r == ' ' }), c.User) {
		return "the user " + c.User + " may not pause it; add that user to admin_users", nil
	}
	for _, database := range c.Databases {
		mode, isListed := modes[database]
		if !isListed { // No command shows the entry "*". This one changes nothing else, and fails unless that entry applies.
			if err := c.exec(ctx, `WAIT_CLOSE "`+database+`"`, func(map[string]string) {}); err != nil {
				return describeError(err) + "; correct 'databases', or add the database to PgBouncer", nil
			}
		}
		if cmp.Or(mode, config["pool_mode"]) == "session" && !usersHaveModes {
			return fmt.Sprintf("a pause of %s would wait until all clients disconnect; set pool_mode = transaction", process.SanitizeLine(database)), nil
		}
	}
	return "", nil
}

// idleQueryTimeout limits isIdle, which runs after the time for a pause has been used up.
const idleQueryTimeout = 200 * time.Millisecond

// isIdle reports whether a database is paused and has no server connections.
func (c *console) isIdle(ctx context.Context, database string) (idle bool) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), idleQueryTimeout)
	defer cancel()
	_ = c.exec(ctx, "SHOW DATABASES", func(row map[string]string) {
		idle = idle || row["name"] == database && row["paused"] == "1" && row["current_connections"] == "0"
	})
	return idle
}
