package postgresql

import "testing"

// TestLineageIncludes checks which data directories can be ordered.
func TestLineageIncludes(t *testing.T) {
	type ends = map[int64]int64
	newest := lineage{System: "7", Timeline: 3, Ends: ends{1: 100, 2: 200}, Last: 300, Digest: "a", WasPrimary: true}
	for name, c := range map[string]struct {
		other              lineage
		included, includes bool
	}{
		"the same":                   {lineage{"7", 3, newest.Ends, 300, "a", false}, true, true},
		"lagging standby":            {lineage{"7", 3, newest.Ends, 250, "b", false}, true, false},
		"former primary":             {lineage{"7", 1, nil, 90, "b", true}, true, false},
		"standby of an old timeline": {lineage{"7", 2, ends{1: 100}, 150, "b", false}, true, false},
		"former primary that wrote":  {lineage{"7", 2, ends{1: 100}, 200, "b", true}, false, false},
		"longer abandoned timeline":  {lineage{"7", 1, nil, 900, "b", true}, false, false},
		"other promotion":            {lineage{"7", 3, ends{1: 100, 2: 180}, 250, "b", false}, false, false},
		"other ancestor":             {lineage{"7", 2, ends{1: 80}, 150, "b", false}, false, false},
		"copy of the primary":        {lineage{"7", 3, newest.Ends, 250, "b", true}, false, false},
		"other last record":          {lineage{"7", 3, newest.Ends, 300, "b", true}, false, false},
		"other database":             {lineage{"8", 1, nil, 90, "b", false}, false, false},
		"unreadable WAL":             {lineage{"7", 1, nil, 0, "", false}, false, false},
		"no response":                {},
	} {
		if included, includes := newest.includes(c.other), c.other.includes(newest); included != c.included || includes != c.includes {
			t.Errorf("%s: it is included: %v; it includes the newest: %v", name, included, includes)
		}
	}
}
