package replica

import "github.com/picket-ha/picket/consensus/state"

// asyncSteps yields the changes of the last node between synchronous and asynchronous replication.
func (m *model) asyncSteps(w world) {
	i := m.Nodes - 1
	if next := w; m.applyOp(&next, opSwitchAsync, i, 0) {
		m.emit(next, "the configuration moves %[1]s between nodes and async_nodes", i)
	}
	if w.log.async.has(i) && !m.enforces(ExcludeBeforeAsync) {
		w.awaited = w.awaited.without(i)
		m.emit(w, "the owner stops waiting for %[1]s, because it is asynchronous", i)
	}
}

// trustsAsyncNode reports whether the step to next adds an asynchronous node to the set, or grants it the group. An owner that
// has yet to release the group may still add itself.
func (l *logState) trustsAsyncNode(next *logState) bool {
	joined := next.inSync &^ l.inSync
	if l.owner != noOwner {
		joined = joined.without(l.owner)
	} else if next.owner != noOwner {
		joined = joined.with(next.owner)
	}
	return joined&l.async != 0
}

func (e *logEditor) switchAsync(last int) {
	config := e.state.Config
	g := config.Groups[0]
	if g.Async == nil {
		g.Nodes, g.Async = nodeNames[:last], []state.AsyncNode{{Node: nodeNames[last]}}
	} else {
		g.Nodes, g.Async = nodeNames[:last+1], nil
	}
	config.Groups = []state.GroupConfig{g}
	e.commit(state.ConfigSet{Base: e.state.Revision, Config: config, Operator: "model"})
}
