package process

import (
	"strings"
	"testing"
)

// TestSummaryHidesSecrets checks the line that goes into the status, the log and alerts.
func TestSummaryHidesSecrets(t *testing.T) {
	for _, output := range []string{
		"Failed to connect to postgres://app:canary@db:5432/shop",
		"error: login failed for password=canary",
		"cannot run sshpass -p canary scp a b",
		"cannot run REDISCLI_AUTH=canary redis-cli ping",
		"cannot run curl --user=app:canary db",
		"cannot run mysqlshow -pcanary",
		"cannot run mongosh -u app -p canary",
		"cannot run ldapsearch -x -w canary",
		"cannot run clustercheck app canary",
		"cannot run curl -H 'X-Auth: canary' db",
		"cannot run sqlplus -s system/canary@XE",
		"Failed to connect to postgres://app:can\x1b[0mary@db/shop",
	} {
		for _, o := range []Outcome{{Stdout: output}, {Stderr: output}} {
			if got := o.Summary(); strings.Contains(got, "ary") || !strings.Contains(got, "***") {
				t.Errorf("%q is summarized as %q", output, got)
			}
		}
	}
}
