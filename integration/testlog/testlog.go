// Package testlog provides a log buffer that a test can read while other goroutines write to it.
package testlog

import (
	"bytes"
	"sync"
)

// Log is an in-memory log. The zero value is ready to use, and it is safe for concurrent use.
type Log struct {
	mu sync.Mutex
	b  bytes.Buffer
}

// Write appends p to the log.
func (l *Log) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

// String returns everything written so far.
func (l *Log) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}
