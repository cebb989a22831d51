package backlog

// MaxLines is the number of queued lines at which further lines are dropped.
const MaxLines = 1024

// Lines is a bounded queue of log lines. When it is full, Put drops and counts the line instead of blocking.
// The zero value is ready to use. Lines is not safe for concurrent use.
type Lines[T any] struct {
	list    []line[T]
	dropped int // lines dropped since the last element of list
	writing bool
}

// line is a queued line or, if dropped is positive, a placeholder for that many dropped lines.
type line[T any] struct {
	text    T
	dropped int
}

// Put appends a line, or drops it if the queue is full. It returns true if no writer is active, in which case
// the caller must start one that calls Next until it returns false.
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

// Pop removes and returns the next item to write. That is either a line or, if dropped is positive, the number
// of lines that were dropped at this position. If the queue is empty, Next returns false and the writer must
// stop.
func (l *Lines[T]) Pop() (text T, dropped int, ok bool) {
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
