package packaging

import (
	"slices"
	"strings"
	"testing"
)

// TestBootstrapUnit checks the directives that keep picket-bootstrap.service from delaying the boot, from
// deadlocking with the units that it starts or is started by, from running before its directories are mounted, and
// from running again after it has succeeded.
func TestBootstrapUnit(t *testing.T) {
	lines := strings.Split(Units(Program)["picket-bootstrap.service"], "\n")
	for _, want := range []string{"Type=exec", "ExecStart=/usr/bin/picket bootstrap", "Restart=on-failure", "WantedBy=multi-user.target",
		"RequiresMountsFor=/etc/picket /var/lib/picket", "ConditionPathExists=/etc/picket/bootstrap.yaml", "ConditionPathExists=!/var/lib/picket/bootstrap.done"} {
		if !slices.Contains(lines, want) {
			t.Errorf("the unit lacks %s", want)
		}
	}
	for _, line := range lines {
		key, value, _ := strings.Cut(line, "=")
		for _, unit := range strings.Fields(value) {
			if (key == "After" || key == "Before") && slices.Contains([]string{"picket.service", "cloud-final.service", "cloud-init.target", "multi-user.target"}, unit) {
				t.Errorf("the unit has %s=%s", key, unit)
			}
		}
	}
}
