package backlog

// MaxLines is how many lines wait at most.
const MaxLines = 1024

// Lines wait for the one who writes them. Whoever puts one in never waits: without room it is lost, and counted. The
// zero value is ready.
type Lines[T any] struct {
	list    []line[T]
	dropped int // since the newest of the list
	writing bool
}

// line is one that waits, or the number of those that were lost in its place.
type line[T any] struct {
	text    T
	dropped int
}

// Put takes a line in. It reports whether somebody has to begin to write.
func (l *Lines[T]) Put(text T) (startWriter bool) {
	if len(l.list) >= MaxLines {
		l.dropped++
		return false
	}
	if l.dropped > 0 {
		l.list = append(l.list, line[T]{dropped: l.dropped})
		l.dropped = 0
	}
	l.list = append(l.list, line[T]{text: text})
	startWriter, l.writing = !l.writing, true
	return startWriter
}

// Next is what is to be written next: a line, or the number of those that were lost before the one that follows. False:
// nothing is left, and the writing ends.
func (l *Lines[T]) Next() (text T, dropped int, ok bool) {
	if len(l.list) == 0 {
		dropped, l.dropped = l.dropped, 0
		l.list, l.writing = nil, dropped > 0
		return text, dropped, dropped > 0
	}
	next := l.list[0]
	l.list[0] = line[T]{}
	l.list = l.list[1:]
	return next.text, next.dropped, true
}
