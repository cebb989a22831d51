package status

import (
	"strings"
	"testing"
)

// TestMaskSecrets checks that no secret reaches the web UI, and that the rest of the configuration does.
func TestMaskSecrets(t *testing.T) {
	const head = "groups:\n  web:\n    resources:\n      - ip: 192.168.60.200/24\n"
	for _, c := range []struct {
		tail    string
		isShown bool
	}{
		{"# the BMC takes hunter2\n", true},
		{"      - ocf: heartbeat:mysql\n        params: {replication_passwd: hunter2}\n", true},
		{"      - script: /bin/app\n        args: [--password, hunter2]\n", true},
		{"      - ocf: heartbeat:mysql\n        params: {passwd: hunter2, datadir: /var/lib/hunter2}\n", false},
		{"      - ocf: heartbeat:mysql\n        params: {passwd: hunter2, test_passwd: hunter2} # hunter2\n", true},
		{"alerts:\n  - webhook: https://example.org/hunter2\n  - webhook: {url: 'https://example.org?hunter2'}\n", true},
		{"alerts:\n  - webhook: https://hooks.slack.com/services/T0/B0/hunter2\n", true},
		{"alerts:\n  - webhook: https://ntfy.sh/hunter2\n", true},
		{"      - ocf: heartbeat:mysql\n        params:\n          password: >\n            one\n            hunter2\n", false},
	} {
		got, ok := maskSecrets(head+c.tail, secretMask)
		if strings.Contains(got, "hunter2") || ok != c.isShown || ok != strings.HasPrefix(got, head) {
			t.Errorf("%q: got %q and %t, want no secret and %t", c.tail, got, ok, c.isShown)
		}
	}
}
