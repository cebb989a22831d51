package convert

import "testing"

// TestIsDRBDDevice checks that DRBD devices are distinguished from paths that only look similar.
func TestIsDRBDDevice(t *testing.T) {
	for device, want := range map[string]bool{
		"/dev/drbd0": true, "/dev//drbd12": true, "/dev/drbd_web": true, "/dev/drbd/by-res/r0/0": true,
		"/dev/drbdvg/data": false, "/dev/mapper/drbd0": false, "/srv/drbd0": false, "nas:/dev/drbd0": false,
	} {
		if IsDRBDDevice(device) != want {
			t.Errorf("%s: not %v", device, want)
		}
	}
}
