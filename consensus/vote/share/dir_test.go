package share

import "testing"

// TestLostClaimIsNotDurable checks that a claim does not count if the server loses it between the read and the flush,
// whether or not the other node has claimed the vote since.
func TestLostClaimIsNotDurable(t *testing.T) {
	for _, smb := range []bool{false, true} {
		d := clusterDir{t.TempDir(), smb}
		if d.makeDurable("claim-7.2", "node1.41") == nil {
			t.Errorf("smb %v: a missing claim counts as durable", smb)
		}
		if err := d.putIfAbsent("claim-7.2", "node2.41"); err != nil {
			t.Fatal(err)
		}
		if d.makeDurable("claim-7.2", "node1.41") == nil {
			t.Errorf("smb %v: a replaced claim counts as durable", smb)
		}
		if err := d.makeDurable("claim-7.2", "node2.41"); err != nil {
			t.Errorf("smb %v: %v", smb, err)
		}
	}
}
