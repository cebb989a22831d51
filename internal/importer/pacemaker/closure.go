package pacemaker

// closure is the transitive closure of a directed graph that only gains edges. It answers in constant time whether
// one vertex reaches another. Every vertex reaches itself.
type closure[T comparable] struct {
	index map[T]int
	rows  [][]uint64 // bit j of row i is set if vertex i reaches vertex j
}

func newClosure[T comparable](vertices []T) closure[T] {
	c := closure[T]{index: make(map[T]int, len(vertices))}
	for i, v := range vertices {
		row := make([]uint64, len(vertices)/64+1)
		row[i/64] = 1 << (i % 64)
		c.index[v], c.rows = i, append(c.rows, row)
	}
	return c
}

func hasBit(row []uint64, i int) bool { return row[i/64]&(1<<(i%64)) != 0 }

func (c closure[T]) reaches(from, to T) bool { return hasBit(c.rows[c.index[from]], c.index[to]) }

// meet reports whether a and b reach a common vertex.
func (c closure[T]) meet(a, b T) bool {
	other := c.rows[c.index[b]]
	for k, word := range c.rows[c.index[a]] {
		if word&other[k] != 0 {
			return true
		}
	}
	return false
}

func (c closure[T]) addEdge(from, to T) {
	i, j := c.index[from], c.index[to]
	if hasBit(c.rows[i], j) {
		return
	}
	for _, row := range c.rows {
		if hasBit(row, i) && !hasBit(row, j) {
			for k, word := range c.rows[j] {
				row[k] |= word
			}
		}
	}
}
