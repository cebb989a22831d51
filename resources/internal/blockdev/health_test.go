package blockdev

import "testing"

func TestPoolStatus(t *testing.T) {
	for status, want := range map[string]bool{
		"Fail": true,
		"1 11/1024 18/256 - ro discard_passdown queue_if_no_space needs_check 256":       true,
		"1 11/1024 18/256 - rw discard_passdown error_if_no_space - 256":                 false,
		"1 11/1024 256/256 - out_of_data_space discard_passdown queue_if_no_space - 256": false,
	} {
		if hasFailed("thin-pool", status) != want {
			t.Errorf("%q: want %v", status, want)
		}
	}
}
