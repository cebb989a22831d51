package pacemaker

import (
	"strings"
	"testing"
)

// TestRejectsHACF checks that importing Heartbeat's ha.cf by mistake gives an error that says where the
// resources are defined.
func TestRejectsHACF(t *testing.T) {
	_, err := Import([]byte("node a b\nbcast eth0\ncrm on\n"), Options{})
	if err == nil || !strings.Contains(err.Error(), "/var/lib/heartbeat/crm/cib.xml") {
		t.Error(err)
	}
}
