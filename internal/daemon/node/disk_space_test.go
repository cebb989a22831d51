package node

import (
	"testing"

	"golang.org/x/sys/unix"
)

// TestDiskUsageThresholds checks when a disk counts as low on space or full, and the message for each case.
func TestDiskUsageThresholds(t *testing.T) {
	const mib, gib = 1 << 20, 1 << 30
	almostFullText := func(left string) string {
		return "the disk of node1 is almost full: " + left + " free in /var/lib/picket"
	}
	for name, c := range map[string]struct {
		diskUsage
		want       string
		full, once bool // once means that the disk was full at the previous check.
	}{
		"room":                  {diskUsage: diskUsage{free: 64 * mib, freeForRoot: 64 * mib, size: 8 * gib}},
		"room again":            {diskUsage: diskUsage{free: 64 * mib, freeForRoot: 64 * mib, size: 8 * gib}, once: true},
		"short":                 {diskUsage: diskUsage{free: 64*mib - 1, freeForRoot: 64 * mib, size: 8 * gib}, want: almostFullText("63 MiB")},
		"still short":           {diskUsage: diskUsage{free: 63 * mib, freeForRoot: 64 * mib, size: 8 * gib}, once: true, want: almostFullText("63 MiB"), full: true},
		"full":                  {diskUsage: diskUsage{size: 8 * gib}, want: almostFullText("0 MiB"), full: true},
		"full but for root":     {diskUsage: diskUsage{freeForRoot: 400 * mib, size: 8 * gib}, want: almostFullText("0 MiB")},
		"full with free blocks": {diskUsage: diskUsage{freeForRoot: 16 * mib, size: gib, writeErr: unix.ENOSPC}, want: almostFullText("nothing"), full: true},
		"over quota":            {diskUsage: diskUsage{free: gib, freeForRoot: gib, size: gib, writeErr: unix.EDQUOT}, want: almostFullText("nothing"), full: true},
		"small":                 {diskUsage: diskUsage{free: 20 * mib, freeForRoot: 20 * mib, size: 24 * mib}},
		"small and short":       {diskUsage: diskUsage{free: 1 * mib, freeForRoot: 1 * mib, size: 24 * mib}, want: almostFullText("1 MiB")},
		"no inodes":             {diskUsage: diskUsage{free: gib, freeForRoot: gib, size: 8 * gib, totalInodes: 1 << 19, writeErr: unix.ENOSPC}, want: almostFullText("0 inodes")},
		"inodes as it needs":    {diskUsage: diskUsage{free: gib, freeForRoot: gib, size: 8 * gib}},
		"read-only": {diskUsage: diskUsage{size: 8 * gib, writeErr: unix.EROFS}, once: true,
			want: "the file system of /var/lib/picket on node1 has become read-only or fails every write: picket exits there at the next Raft log entry, and the groups of node1 fail over after it is fenced"},
	} {
		got := ""
		if c.isLow() {
			got = c.lowSpaceReason("node1", "/var/lib/picket").Text()
		}
		if got != c.want || c.diskUsage.isFull(c.once) != c.full {
			t.Errorf("%s: %q, full %t", name, got, c.diskUsage.isFull(c.once))
		}
	}
}
