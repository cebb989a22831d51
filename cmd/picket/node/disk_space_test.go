package node

import "testing"

func TestSpace(t *testing.T) {
	const mib, gib = 1 << 20, 1 << 30
	say := func(left string) string {
		return "the disk of node1 is almost full: " + left + " free in /var/lib/picket"
	}
	for name, c := range map[string]struct {
		space
		want       string
		full, once bool // once: it was full before
	}{
		"room":               {space: space{free: 64 * mib, root: 64 * mib, size: 8 * gib}},
		"room again":         {space: space{free: 64 * mib, root: 64 * mib, size: 8 * gib}, once: true},
		"short":              {space: space{free: 64*mib - 1, root: 64 * mib, size: 8 * gib}, want: say("63 MiB")},
		"still short":        {space: space{free: 63 * mib, root: 64 * mib, size: 8 * gib}, once: true, want: say("63 MiB"), full: true},
		"full":               {space: space{size: 8 * gib}, want: say("0 MiB"), full: true},
		"full but for root":  {space: space{root: 400 * mib, size: 8 * gib}, want: say("0 MiB")},
		"small":              {space: space{free: 20 * mib, root: 20 * mib, size: 24 * mib}},
		"small and short":    {space: space{free: 1 * mib, root: 1 * mib, size: 24 * mib}, want: say("1 MiB")},
		"no inodes":          {space: space{free: gib, root: gib, size: 8 * gib, most: 1 << 19}, want: say("0 inodes")},
		"inodes as it needs": {space: space{free: gib, root: gib, size: 8 * gib}},
		"read-only": {space: space{size: 8 * gib, readOnly: true}, once: true,
			want: "the file system of /var/lib/picket on node1 has become read-only: picket exits there at the next Raft log entry, and the groups of node1 fail over after it is fenced"},
	} {
		got := ""
		if c.short() {
			got = c.why("node1", "/var/lib/picket").Text()
		}
		if got != c.want || c.space.full(c.once) != c.full {
			t.Errorf("%s: %q, full %t", name, got, c.space.full(c.once))
		}
	}
}
