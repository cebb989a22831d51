package state

import "github.com/picket-ha/picket/consensus/ids"

// searchByName returns the index of name among n sorted names, or -1. Unlike slices.BinarySearchFunc, it does
// not copy the elements, which matters because a Group is large and is looked up hundreds of times per entry.
func searchByName(n int, name string, at func(int) string) int {
	lo, hi := 0, n
	for lo < hi {
		mid := int(uint(lo+hi) >> 1)
		switch x := at(mid); {
		case x == name:
			return mid
		case x < name:
			lo = mid + 1
		default:
			hi = mid
		}
	}
	return -1
}

// groupAt is like Group, but tries index i first. It is for callers that iterate over the groups of another
// state, in which a group nearly always has the same index.
func (s *State) groupAt(i int, g ids.Group) *Group {
	if i < len(s.Groups) && s.Groups[i].Name == g {
		return &s.Groups[i]
	}
	return s.Group(g)
}

// Untouched reports whether a and b are the same slice in memory. Apply clones a slice before changing it, so a
// true result for slices from two states means that their contents are equal. A false result does not imply
// that they differ.
func Untouched[T any](a, b []T) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0])
}

// groupAt is like State.groupAt, for the configuration of a group.
func (c *Config) groupAt(i int, g ids.Group) *GroupConfig {
	if i < len(c.Groups) && c.Groups[i].Name == g {
		return &c.Groups[i]
	}
	return c.Group(g)
}
