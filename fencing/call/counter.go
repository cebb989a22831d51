package call

import "sync"

// Counter is a [Conn] for a kind that counts its power commands itself.
type Counter struct {
	mu                  sync.Mutex
	sent                int
	forbidden, answered bool
}

// TrySend is called immediately before a power command leaves. If it reports false the call is over, and none may.
func (c *Counter) TrySend() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.forbidden {
		c.sent++
	}
	return !c.forbidden
}

// MarkAnswered notes that the server has answered.
func (c *Counter) MarkAnswered() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.answered = true
}

// Forbid lets no command out from now on.
func (c *Counter) Forbid() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forbidden = true
	return c.sent
}

// Heard reports whether the server has answered.
func (c *Counter) Heard() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.answered
}
