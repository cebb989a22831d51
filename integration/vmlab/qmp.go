package vmlab

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"
)

// A qmpClient speaks the QEMU Machine Protocol (docs/interop/qmp-spec.rst in QEMU's source). It sends one
// command at a time and passes events to a callback.
type qmpClient struct {
	c       net.Conn
	mu      sync.Mutex // serializes commands
	replies chan qmpReply
}

type qmpReply struct {
	Return json.RawMessage `json:"return"`
	Error  *struct {
		Desc string `json:"desc"`
	} `json:"error"`
	Event string `json:"event"`
}

const qmpTimeout = 10 * time.Second

func newQMPClient(c net.Conn, onEvent func(string)) (*qmpClient, error) {
	q := &qmpClient{c: c, replies: make(chan qmpReply, 1)}
	dec := json.NewDecoder(c)
	if err := c.SetReadDeadline(time.Now().Add(qmpTimeout)); err != nil {
		return nil, err
	}
	var greeting struct{ QMP json.RawMessage }
	if err := dec.Decode(&greeting); err != nil {
		return nil, fmt.Errorf("QEMU's greeting: %w", err)
	}
	if err := c.SetReadDeadline(time.Time{}); err != nil {
		return nil, err
	}
	go func() {
		defer close(q.replies)
		for {
			var r qmpReply
			if err := dec.Decode(&r); err != nil {
				return
			}
			if r.Event != "" {
				onEvent(r.Event)
				continue
			}
			q.replies <- r
		}
	}()
	return q, q.command("qmp_capabilities", nil)
}

func (q *qmpClient) command(name string, arguments map[string]any) error {
	_, err := q.query(name, arguments)
	return err
}

// query sends a command and returns its result.
func (q *qmpClient) query(name string, arguments map[string]any) (json.RawMessage, error) {
	b, err := json.Marshal(struct {
		Execute   string         `json:"execute"`
		Arguments map[string]any `json:"arguments,omitempty"`
	}{name, arguments})
	if err != nil {
		return nil, fmt.Errorf("QEMU: %s: %w", name, err)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if _, err := q.c.Write(append(b, '\n')); err != nil {
		return nil, fmt.Errorf("QEMU: %s: %w", name, err)
	}
	select {
	case r, ok := <-q.replies:
		switch {
		case !ok:
			return nil, fmt.Errorf("QEMU: %s: %w", name, errors.New("it is gone"))
		case r.Error != nil:
			return nil, fmt.Errorf("QEMU: %s: %s", name, r.Error.Desc)
		}
		return r.Return, nil
	case <-time.After(qmpTimeout):
		return nil, fmt.Errorf("QEMU: %s: no answer in %v", name, qmpTimeout)
	}
}

func (q *qmpClient) close() { _ = q.c.Close() }
