package call

import "sync"

// Counter implements [Conn] for kinds of device that report each power command to it. The zero value is ready
// to use.
type Counter struct {
	mu                  sync.Mutex
	sent                int
	forbidden, answered bool
}

// PermitSend must be called immediately before a power command is transmitted. It counts the command and returns
// true, or returns false if the call has ended and the command must not be sent.
func (c *Counter) PermitSend() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.forbidden {
		c.sent++
	}
	return !c.forbidden
}

// MarkAnswered records that the server has responded.
func (c *Counter) MarkAnswered() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.answered = true
}

// Forbid makes all later calls to PermitSend return false. It returns the number of commands that have been sent.
func (c *Counter) Forbid() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forbidden = true
	return c.sent
}

// Heard reports whether MarkAnswered has been called.
func (c *Counter) Heard() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.answered
}
