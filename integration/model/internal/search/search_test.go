package search

import (
	"slices"
	"testing"
)

// ringGraph returns a graph of the numbers modulo 10, in which a step adds 1 or 3.
func ringGraph(bad int) Graph[int, int] {
	return Graph[int, int]{
		Next: func(n int, _ bool, yield func(int, int)) {
			yield(1, (n+1)%10)
			yield(3, (n+3)%10)
		},
		Hash: func(n int) uint64 { return uint64(n) },
		Bad:  func(n int) bool { return n == bad },
	}
}

// TestShortestPath checks that Search returns a shortest path, and none if the depth limit is too low.
func TestShortestPath(t *testing.T) {
	for depth := range 7 {
		stats, path := ringGraph(9).Search([]int{0}, depth)
		if depth < 3 {
			if path != nil || stats.Depth != depth || stats.Complete {
				t.Errorf("depth %d: got %+v, %+v; want an incomplete search without a path", depth, stats, path)
			}
		} else if path == nil || !slices.Equal(path.Steps, []int{3, 3, 3}) || path.End != 9 || stats.Depth != 2 {
			t.Errorf("depth %d: got %+v, %+v; want three steps of 3", depth, stats, path)
		}
	}
}

// TestInitialStates checks that a path identifies its initial state, even if that state is itself bad.
func TestInitialStates(t *testing.T) {
	for steps, initial := range [][]int{{0, 9}, {0, 8}} {
		if _, path := ringGraph(9).Search(initial, Unlimited); path == nil || path.Start != 1 || len(path.Steps) != steps {
			t.Errorf("from %v: got %+v, want %d steps from the second state", initial, path, steps)
		}
	}
}

// TestComplete checks the statistics of a search that visits every reachable state.
func TestComplete(t *testing.T) {
	want := Stats{States: 10, Steps: 20, Depth: 4, Complete: true}
	if stats, path := ringGraph(-1).Search([]int{0}, Unlimited); stats != want || path != nil {
		t.Errorf("got %+v, %+v; want %+v", stats, path, want)
	}
}
