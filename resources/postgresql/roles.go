package postgresql

import (
	"context"
	"encoding/base64"
	"strings"
)

// hasRoles reports whether createRoles would change nothing. That is normal after a promotion, when clients are waiting, and
// the check is much faster than the two commits.
func (d *dbServer) hasRoles(ctx context.Context, password string) bool {
	if d.conn == nil {
		return false
	}
	rows, err := execSQL(ctx, d.conn, `select r.rolpassword from pg_authid l, pg_authid r
		where l.rolname = '`+localRole+`' and l.rolcanlogin and l.rolsuper and l.rolpassword is null
		and r.rolname = '`+remoteRole+`' and r.rolcanlogin and r.rolreplication and not r.rolsuper
		and exists (select from pg_database, aclexplode(datacl) a
			where datname = 'postgres' and a.grantee = r.oid and a.privilege_type = 'CONNECT')
		and has_function_privilege(r.oid, 'pg_ls_dir(text, boolean, boolean)', 'execute')
		and has_function_privilege(r.oid, 'pg_stat_file(text, boolean)', 'execute')
		and has_function_privilege(r.oid, 'pg_read_binary_file(text)', 'execute')
		and has_function_privilege(r.oid, 'pg_read_binary_file(text, bigint, bigint, boolean)', 'execute')`)
	return err == nil && len(rows) == 1 && isVerifierOf(rows[0][0], password)
}

// isVerifierOf reports whether scramVerifier could have returned verifier for the password.
func isVerifierOf(verifier, password string) bool {
	_, rest, _ := strings.Cut(verifier, ":")
	encoded, _, _ := strings.Cut(rest, "$")
	salt, err := base64.StdEncoding.DecodeString(encoded)
	return err == nil && saltedVerifier(password, salt) == verifier
}
