package raftnode

import (
	"reflect"

	"github.com/hashicorp/raft"
)

// waitFuture returns what came of a call to raft, or that raft was shut down.
//
// The library leaves some of its futures without an answer when it ends: those of entries that were committed and
// still wait for the FSM (fsm.go and fsmMutateCh in api.go; runFSM returns while that has entries). Whoever waits
// for one waits for ever, and a clean stop of the daemon with him. Each future can be told of an end
// (deferError.ShutdownCh in future.go) that the library sets for some of them only. Where a later version has no
// such field a test fails.
func (n *Node) waitFuture(f raft.Future) error {
	if v := reflect.ValueOf(f); v.Kind() == reflect.Pointer && v.Elem().Kind() == reflect.Struct {
		end := v.Elem().FieldByName("ShutdownCh")
		if end.IsValid() && end.CanSet() && end.Type() == reflect.TypeOf(n.quit) {
			end.Set(reflect.ValueOf(n.quit))
		}
	}
	return f.Error()
}
