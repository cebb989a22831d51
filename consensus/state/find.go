package state

import "github.com/picket-ha/picket/consensus/ids"

// searchByName is the place of a name among n sorted ones, or -1. The elements stay where they are: a Group is large, and is
// looked for hundreds of times for each entry.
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

// groupAt is Group for who walks another state's groups beside it: nearly always the name stands in the same place.
func (s *State) groupAt(i int, g ids.Group) *Group {
	if i < len(s.Groups) && s.Groups[i].Name == g {
		return &s.Groups[i]
	}
	return s.Group(g)
}

// Untouched reports whether a list of one state is the very list of another. Apply copies a list before it changes it,
// so nothing in it differs then. Two lists that are not one may be equal all the same.
func Untouched[T any](a, b []T) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0])
}
