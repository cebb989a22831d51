package postgresql

import "sync"

// OrderStatus is the state of the latest recovery or reinitialization that an operator has requested from a node. The node
// forgets it when its daemon restarts.
type OrderStatus struct {
	// ID is the identifier that the operator's command has chosen.
	ID       string `json:"id,omitempty"`
	Running  bool   `json:"running,omitempty"`
	Progress string `json:"progress,omitempty"`
	// Result describes a success, and Error a failure.
	Result string `json:"result,omitempty"`
	Error  string `json:"error,omitempty"`
	// Halted is set once the replica has been stopped with its group. An earlier recovery would be interrupted.
	Halted bool `json:"halted,omitempty"`
}

// order passes an operator's request from Answer to Tend, and its status back.
type order[T any] struct {
	mu      sync.Mutex
	request T
	status  OrderStatus
}

// place stores a request, and reports whether it did. It does not while another one is running.
func (o *order[T]) place(id string, request T) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.status.Running {
		return false
	}
	o.request, o.status = request, OrderStatus{ID: id, Running: true}
	return true
}

func (o *order[T]) get() (T, OrderStatus) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.request, o.status
}

func (o *order[T]) setProgress(text string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.status.Progress = text
}

// finish ends the running request, if there is one.
func (o *order[T]) finish(result string, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.status.Running {
		return
	}
	if o.status = (OrderStatus{ID: o.status.ID, Result: result}); err != nil {
		o.status.Error = err.Error()
	}
}
