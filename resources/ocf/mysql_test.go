package ocf

import (
	"strings"
	"testing"
)

const healthyReplica = `max_slave_lag: 3600
*************************** 1. row ***************************
          Master_Host: node1
     Slave_IO_Running: Yes
    Slave_SQL_Running: Yes
           Last_Errno: 0
Seconds_Behind_Master: 0
`

func TestReplicationFault(t *testing.T) {
	for _, test := range []struct {
		name        string
		change      []string
		want        string
		unconfirmed bool
	}{
		{"healthy", nil, "", false},
		{"healthy in MySQL 8.4", []string{"Slave_", "Replica_", "Master", "Source"}, "", false},
		{"not configured", []string{"Master_Host", "Other"}, "not configured", false},
		{"wrong source", []string{"node1", "node3"}, "from node3 instead of node1", false},
		{"SQL thread stopped", []string{"SQL_Running: Yes", "SQL_Running: No"}, "START SLAVE", false},
		{"SQL thread failed", []string{"SQL_Running: Yes", "SQL_Running: No", "Errno: 0", "Errno: 1062"}, "error 1062", false},
		{"not connected", []string{"IO_Running: Yes", "IO_Running: Connecting"}, "is not receiving", true},
		{"lagging", []string{"Master: 0", "Master: 3601"}, "lags by more than 3600 s", false},
		{"row data that looks like a column", []string{"Errno: 0\n", "Errno: 0\nLast_Error: x\nSlave_SQL_Running: No\n"}, "", false},
	} {
		got := parseRecord(strings.NewReplacer(test.change...).Replace(healthyReplica)).fault("node1")
		if !strings.Contains(got.reason, test.want) || (got.reason == "") != (test.want == "") || got.unconfirmed != test.unconfirmed {
			t.Errorf("%s: got %+v, want %q", test.name, got, test.want)
		}
	}
}

func TestGTIDScore(t *testing.T) {
	for position, want := range map[string]int64{"": 1, "0-1-20": 21, "0-1-20,1-2-7": 28, "0-1-18446744073709551615": 1 << 53} {
		if got := gtidScore(position); got != want {
			t.Errorf("gtidScore(%q) = %d, want %d", position, got, want)
		}
	}
}
