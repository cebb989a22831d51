package pacemaker

import (
	"strings"
	"testing"
)

// TestRejectsHACF: whoever is sent here from Heartbeat's import, and brings ha.cf, is told where the resources are.
func TestRejectsHACF(t *testing.T) {
	_, err := Import([]byte("node a b\nbcast eth0\ncrm on\n"), Options{})
	if err == nil || !strings.Contains(err.Error(), "/var/lib/heartbeat/crm/cib.xml") {
		t.Error(err)
	}
}
