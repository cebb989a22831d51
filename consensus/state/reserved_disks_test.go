package state

import (
	"testing"
	"time"
)

func TestReservedDisksComeFirst(t *testing.T) {
	on := func(kind string, devices ...string) ResourceConfig {
		return ResourceConfig{Other: &Other{Kind: kind}, Disks: &ReservedDisks{Devices: devices, Life: time.Second}}
	}
	a, b := on(DiskKind, "a"), on(DiskKind, "b")
	for name, list := range map[string][]ResourceConfig{
		"valid":                  {a, b, on(VolumeGroupKind, "a", "b")},
		"before the last disk":   {a, on(VolumeGroupKind, "a"), b},
		"a disk is not reserved": {a, on(VolumeGroupKind, "a", "b")},
		"no disks":               {on(VolumeGroupKind)},
		"no device":              {on(DiskKind)},
		"no settings":            {{Other: a.Other}, b},
		"two reservations":       {a, {Filesystem: &FilesystemResource{Reserve: true}}},
	} {
		if err := checkReservedDisks(&GroupConfig{Resources: list}); (err == nil) != (name == "valid") {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
