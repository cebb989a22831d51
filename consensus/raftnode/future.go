package raftnode

import (
	"reflect"
	"sync"

	"github.com/hashicorp/raft"
)

// waitFuture waits for a Raft future and returns its error. It also returns if the node shuts down.
//
// When it shuts down, the library never resolves the futures of entries that are committed but still queued for
// the FSM (see fsm.go and fsmMutateCh in api.go; runFSM returns while that channel still has entries). Waiting
// for such a future would block forever, and so would a clean shutdown of the daemon. Every future has a
// shutdown channel (deferError.ShutdownCh in future.go), but the library sets it for only some of them, so
// waitFuture sets it by reflection. A test fails if a later version of the library removes the field.
func (n *Node) waitFuture(f raft.Future) error {
	if v := reflect.ValueOf(f); v.Kind() == reflect.Pointer && v.Elem().Kind() == reflect.Struct {
		if end := shutdownField(v.Elem()); end.CanSet() && end.Type() == reflect.TypeOf(n.quit) {
			end.Set(reflect.ValueOf(n.quit))
		}
	}
	return f.Error()
}

// shutdownFieldIndexes maps the type of a future to the index of its ShutdownCh, which is slow to find by name.
var shutdownFieldIndexes sync.Map

// shutdownField returns the ShutdownCh of a future, or the zero Value if it has none.
func shutdownField(future reflect.Value) reflect.Value {
	index, ok := shutdownFieldIndexes.Load(future.Type())
	if !ok {
		field, found := future.Type().FieldByName("ShutdownCh")
		if !found {
			return reflect.Value{}
		}
		index = field.Index
		shutdownFieldIndexes.Store(future.Type(), index)
	}
	return future.FieldByIndex(index.([]int))
}
