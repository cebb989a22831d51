package heartbeat

import (
	"strings"
	"testing"

	"github.com/picket-ha/picket/internal/config"
	"github.com/picket-ha/picket/internal/importer/converttest"
)

// TestSecretsInResourcesMoveToFiles also lists each resource twice, because the finding about that quotes it.
func TestSecretsInResourcesMoveToFiles(t *testing.T) {
	for spec, want := range map[string]string{
		"app::r0::--password::canary":                             `args: [r0, "--password", {file: /etc/picket/app.secret}]`,
		"app::https://ann:canary@example.org/":                    "args: [{file: /etc/picket/app.secret}]",
		"Filesystem:://nas/a::/srv/a::cifs::user=ann,pass=canary": "options: {file: /etc/picket/srv-a.secret}",
		"Filesystem::/dev/sdb::/srv/a::ext4::password=canary":     "options: {file: /etc/picket/srv-a.secret}",
	} {
		r, err := Import(Files{HACF: []byte("node a b\nbcast eth0\n"), Resources: []byte("a " + spec + " " + spec + "\n")}, Options{})
		if err != nil {
			t.Fatal(err)
		}
		file, report := r.ClusterFile(), converttest.FormatFindings(r)
		if _, err := config.ParseCluster("cluster.yaml", []byte(file)); err != nil || !strings.Contains(file, want) ||
			!strings.Contains(report, ".secret (mode 0600)") || strings.Contains(file+report, "canary") {
			t.Errorf("%s: %v\n%s%s", spec, err, file, report)
		}
	}
}
