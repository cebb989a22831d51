package postgresql

import (
	"errors"
	"testing"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/resources"
)

var errTest = errors.New("test error")

// standbyCase is the input of one decision.
type standbyCase struct {
	standbyFacts
	m   standbyMachine
	now time.Time
}

// A circumstance changes a standbyCase.
type circumstance = func(*standbyCase)

// newStandbyCase returns a standby outside the in-sync set that has replayed timeline 1 up to where a new primary has left it.
func newStandbyCase(list ...circumstance) *standbyCase {
	c := &standbyCase{now: time.Unix(1000, 0), standbyFacts: standbyFacts{
		view: resources.View{Self: "b", Owner: "a", Epoch: 20, Nodes: []resources.Peer{
			{Name: "a", Complete: true, Up: true}, {Name: "b", Behind: state.OutOfSyncNode{Since: 21}},
		}},
		record:   replicaRecord{System: "1", Epoch: 10},
		primary:  &primaryInfo{Epoch: 20, System: "1", Timeline: 2, Ends: map[int64]int64{1: 100}, Made: map[int64]ids.Epoch{2: 20}, host: "a"},
		server:   serverStatus{server: serverResponsive, drained: true, replayed: 100},
		timeline: 1, hasInherited: true,
	}}
	for _, apply := range list {
		apply(c)
	}
	return c
}

func (c *standbyCase) decide() (next decision) {
	c.m, next = c.m.decide(c.standbyFacts, c.now)
	return next
}

func whenInSync(c *standbyCase)  { c.view.Nodes[1].Complete = true }
func whenPassive(c *standbyCase) { c.view.Passive = true }
func whenAhead(c *standbyCase)   { c.server.replayed = 101 }
func whenRewound(c *standbyCase) { c.m.repairs.rewound = true }
func whenNew(c *standbyCase)     { c.record = replicaRecord{} }
func whenLost(c *standbyCase)    { c.lost = &lostData{why: "lost", dir: "/data"} }
func whenForeign(c *standbyCase) {
	c.lost = &lostData{why: "lost", dir: "/data", system: "2", isForeign: true}
}
func whenOrdered(c *standbyCase) { c.order = &reinitOrder{} }
func whenStartFails(c *standbyCase) {
	c.server, c.started = serverStatus{}, &startOutcome{err: errTest}
}
func whenLacksWAL(c *standbyCase) { whenStartFails(c); c.started.lacksWAL = true }

func whenStalled(c *standbyCase) {
	c.server, c.m.busyAt = serverStatus{server: serverUnresponsive}, c.now.Add(-stalledRecoveryAfter-1)
}

func whenStarved(c *standbyCase) {
	c.record.Epoch, c.m.replayed, c.m.starvedSince = 20, c.server.replayed, c.now.Add(-noWALTimeout-1)
}

func whenSilent(c *standbyCase) { whenStalled(c); c.m.respondedAt = c.m.busyAt }

func whenDelayed(c *standbyCase) {
	c.view.Nodes[1].Async, c.view.Nodes[1].Delay = true, time.Hour
	c.server = serverStatus{server: serverResponsive, delayed: true, replayed: 50, received: 100}
}

func whenReceivedMore(c *standbyCase) { c.server.received = 101 }

func given(list ...circumstance) []circumstance { return list }

// TestDecisionsThatOverwriteData lists every way to actResync, and checks that each of the vetoes prevents each of them.
func TestDecisionsThatOverwriteData(t *testing.T) {
	vetoes := map[string]circumstance{
		"is in sync":        whenInSync,
		"is passive":        whenPassive,
		"has no response":   func(c *standbyCase) { c.primary = nil },
		"has no connection": func(c *standbyCase) { c.primary.host = "" },
		"has no primary":    func(c *standbyCase) { c.primary, c.view.Owner, c.view.Epoch = nil, "", 0 },
	}
	for name, tt := range map[string]struct {
		given  []circumstance
		cause  resyncCause
		rewind bool
	}{
		"surplus writes":                {given(whenAhead), causeAhead, true},
		"surplus writes after a rewind": {given(whenAhead, whenRewound), causeAhead, false},
		"stalled recovery":              {given(whenStalled), causeAhead, true},
		"unknown timeline":              {given(func(c *standbyCase) { c.timeline = 3 }), causeDiverged, false},
		"timeline of another epoch":     {given(func(c *standbyCase) { c.timeline = 2 }), causeDiverged, false},
		"different WAL":                 {given(func(c *standbyCase) { c.comparison = walDiffers }), causeDiverged, false},
		"no WAL arrives":                {given(whenStarved), causeWALRemoved, false},
		"no WAL arrives for a recovery": {given(whenStalled, whenStarved), causeWALRemoved, false},
		"no start after a rewind":       {given(whenStartFails, whenRewound), causeRewindFailed, false},
		"lost checkpoint":               {given(whenLacksWAL), causeCheckpointLost, false},
		"new node":                      {given(whenLost, whenNew), causeUninitialized, false},
		"emptied directory":             {given(whenLost), causeDataLost, false},
		"other data after accept-loss":  {given(whenForeign, func(c *standbyCase) { c.view.Accepted = 21 }), causeDataLost, false},
		"order":                         {given(whenOrdered), causeOrdered, false},
	} {
		t.Run(name, func(t *testing.T) {
			if got := newStandbyCase(tt.given...).decide(); got.action != actResync || got.resync.cause != tt.cause || got.resync.rewind != tt.rewind || got.status.Why == "" {
				t.Errorf("got %+v", got)
			}
			for name, veto := range vetoes {
				if got := newStandbyCase(append(tt.given, veto)...).decide(); got.action != actNone || !got.isFinal() {
					t.Errorf("if the standby %s, got %+v", name, got)
				}
			}
			for age, want := range map[time.Duration]bool{resyncRetryDelay - 1: tt.cause == causeOrdered, resyncRetryDelay: true} {
				c := newStandbyCase(tt.given...)
				c.m.repairs.err, c.m.repairs.endedAt = errTest, c.now.Add(-age)
				if got := c.decide(); (got.action == actResync) != want {
					t.Errorf("%v after a failure, got %+v", age, got)
				}
			}
		})
	}
}

// TestDecisionsThatKeepData lists the situations that differ in one fact from one in which the data is overwritten.
func TestDecisionsThatKeepData(t *testing.T) {
	type c = standbyCase
	for name, tt := range map[string]struct {
		given  []circumstance
		phase  standbyPhase
		action standbyAction
	}{
		"not compared":        {nil, phaseComparing, actCompareWAL},
		"being compared":      {given(func(c *c) { c.comparison = walPending }), phaseComparing, actNone},
		"same history":        {given(func(c *c) { c.comparison = walMatches }), phaseConnecting, actAttach},
		"still replaying":     {given(whenAhead, func(c *c) { c.server.drained = false }), phaseReplaying, actPollSoon},
		"owner":               {given(whenAhead, func(c *c) { c.view.Owner = "b" }), phaseIdle, actNone},
		"one failed query":    {given(whenSilent), phaseReplaying, actNone},
		"failed queries":      {given(whenSilent, whenStarved), phaseConnecting, actNone},
		"lost owner":          {given(whenStarved, func(c *c) { c.view.Nodes[0].Up = false }), phaseConnecting, actNone},
		"no free connection":  {given(whenStalled, func(c *c) { c.server.connectionsFull = true }), phaseReplaying, actNone},
		"hung":                {given(whenSilent, func(c *c) { c.now = c.now.Add(hungServerTimeout) }), phaseStarting, actStart},
		"delayed":             {given(whenDelayed), phaseReplaying, actNone},
		"delayed, no WAL":     {given(whenDelayed, whenStarved), phaseConnecting, actNone},
		"delayed, surplus":    {given(whenDelayed, whenReceivedMore), phaseStarting, actTrimWAL},
		"delayed, restarted":  {given(whenDelayed, func(c *c) { c.server.received = 50 }), phaseStarting, actTrimWAL},
		"delayed, trimmed":    {given(whenDelayed, whenReceivedMore, func(c *c) { c.m.trimmedIn = 20 }), phaseReplaying, actNone},
		"delayed, paused":     {given(whenDelayed, whenReceivedMore, func(c *c) { c.server.paused = true }), phaseReplaying, actNone},
		"delayed, passive":    {given(whenDelayed, whenReceivedMore, whenPassive), phasePassive, actNone},
		"delayed, diverged":   {given(whenDelayed, whenReceivedMore, func(c *c) { c.primary.Made[1] = 20 }), phaseReplaying, actNone},
		"delayed, not open":   {given(whenDelayed, whenStalled), phaseReplaying, actNone},
		"delayed, both":       {given(whenDelayed, whenStalled, whenStarved), phaseConnecting, actNone},
		"long recovery":       {given(whenStalled, func(c *c) { c.isRecoveryBusy = true }), phaseStarting, actNone},
		"just started":        {given(whenStalled, func(c *c) { c.started = &startOutcome{} }), phaseStarting, actNone},
		"missing locale":      {given(whenStalled, func(c *c) { c.server.refusal, c.m.lastStart.at = errTest, c.now }), phaseStartFailed, actNone},
		"streaming":           {given(whenStarved, func(c *c) { c.server.streaming = true }), phaseStreaming, actNone},
		"paused":              {given(whenStarved, func(c *c) { c.server.paused = true }), phaseConnecting, actNone},
		"blocked by a query":  {given(whenStarved, func(c *c) { c.server.blocked = true }), phaseConnecting, actNone},
		"invalid file":        {given(whenStarved, func(c *c) { c.hasInvalidConfig = true }), phaseConnecting, actNone},
		"connected":           {given(whenStarved, func(c *c) { c.primary.Connected = true }), phaseConnecting, actNone},
		"one slow record":     {given(whenStarved, func(c *c) { c.server.drained = false }), phaseConnecting, actNone},
		"full disk":           {given(whenStarved, func(c *c) { c.lacksWALSpace = true }), phaseConnecting, actNone},
		"replay advances":     {given(whenStarved, whenAhead), phaseConnecting, actNone},
		"down after a rewind": {given(whenRewound, func(c *c) { c.server = serverStatus{} }), phaseStarting, actStart},
		"wrong setting":       {given(whenStartFails), phaseStartFailed, actNone},
		"just exited":         {given(func(c *c) { c.server, c.exitErr, c.m.lastStart.at = serverStatus{}, errTest, c.now }), phaseStartFailed, actNone},
		"wrong permissions":   {given(whenLacksWAL, func(c *c) { c.dataDirProblem = "mode" }), phaseStartFailed, actNone},
		"other data":          {given(whenForeign), phaseLost, actNone},
		"earlier accept-loss": {given(whenForeign, func(c *c) { c.view.Accepted = 20 }), phaseLost, actNone},
		"restored data":       {given(whenLost, func(c *c) { c.lost.restored = new(failedStatus(errTest)) }), phaseLost, actNone},
		"no cluster":          {given(whenLost, func(c *c) { c.lost.dir = "" }), phaseLost, actCreateCluster},
		"no password":         {given(whenLost, func(c *c) { c.hasInherited = false }), phaseLost, actInherit},
		"existing standby":    {given(whenLost, whenNew, func(c *c) { c.lost.system, c.lost.isStandby = "1", true }), phaseLost, actAdopt},
	} {
		if got := newStandbyCase(tt.given...).decide(); got.phase != tt.phase || got.action != tt.action {
			t.Errorf("%s: got %+v, want phase %d and action %d", name, got, tt.phase, tt.action)
		}
	}
}

func TestStopPositionDecisions(t *testing.T) {
	type c = standbyCase
	for name, tt := range map[string]struct {
		change circumstance
		want   state.CopyState
	}{
		"behind":        {func(*c) {}, state.CopyLost},
		"stalled":       {whenStalled, state.CopyReady},
		"older history": {func(c *c) { c.reached = state.Position{Epoch: 5, Offset: 200} }, state.CopyLost},
		"unknown epoch": {func(c *c) { c.reached = state.Position{Offset: 200} }, state.CopyReady},
		"reached":       {func(c *c) { c.reached.Offset++ }, state.CopyReady},
		"replaying":     {func(c *c) { c.server.drained = false }, state.CopyBusy},
		"paused":        {func(c *c) { c.server.drained, c.server.paused = false, true }, state.CopyReady},
		"out of sync":   {func(c *c) { c.view.Nodes[1].Complete = false }, state.CopyReady},
	} {
		stopped := func(c *c) {
			c.view.Owner, c.view.Stop, c.reached = "", state.Position{Epoch: 10, Offset: 101}, state.Position{Epoch: 10, Offset: 100}
		}
		if got := newStandbyCase(whenInSync, stopped, tt.change).decide(); got.status.Is != tt.want {
			t.Errorf("%s: got %+v, want %s", name, got, tt.want)
		}
	}
}

func TestDowntimeIsNotTakenForRemovedWAL(t *testing.T) {
	for _, interruption := range given(whenStartFails, whenPassive, whenForeign) {
		c := newStandbyCase(whenStarved, interruption)
		c.decide()
		c.standbyFacts = newStandbyCase(whenStarved).standbyFacts
		if got := c.decide(); got.phase != phaseConnecting {
			t.Errorf("the standby gets no time to connect: %+v", got)
		}
	}
}

func TestLostCheckpointIsRepairedOnce(t *testing.T) {
	for _, err := range []error{nil, errTest} {
		c := newStandbyCase(whenLacksWAL)
		c.decide()
		c.m = c.m.afterResync(err, true, true, c.now)
		if got := c.decide(); (got.action == actResync) != (err != nil) {
			t.Errorf("after a resync that ended with %v, got %+v", err, got)
		}
	}
}

func TestRewindIsRepeatedUnlessItHasBegun(t *testing.T) {
	for _, hasBegun := range []bool{false, true} {
		c := newStandbyCase(whenAhead)
		c.decide()
		c.m = c.m.afterResync(errTest, true, hasBegun, c.now)
		if got := c.decide(); got.action != actResync || got.resync.rewind == hasBegun {
			t.Errorf("after a rewind that had begun: %t, got %+v", hasBegun, got)
		}
	}
}

type fixedView struct {
	resources.Cluster
	view resources.View
}

func (c fixedView) View() resources.View { return c.view }

// TestUnadoptedPrimaryIsKept covers the primary of an earlier cluster that was still running when its node joined this one.
func TestUnadoptedPrimaryIsKept(t *testing.T) {
	c := newStandbyCase(whenNew)
	m := resyncJob{view: c.view, primary: c.primary, diskState: diskState{
		dataDir: writeTree(t, "base/16384/1", "standby.signal"), control: controlData{system: "1"},
	}}
	if !m.mustKeepOldData() {
		t.Error("the data would be deleted")
	}
}

// TestResyncEndsWhenItsConditionsDo checks the cancellation, and the last check before data is overwritten.
func TestResyncEndsWhenItsConditionsDo(t *testing.T) {
	began := newStandbyCase().view
	for name, tt := range map[string]struct {
		change            circumstance
		canceled, refused bool
	}{
		"nothing":         {func(*standbyCase) {}, false, false},
		"in sync":         {whenInSync, true, true},
		"passive":         {whenPassive, true, false},
		"order":           {whenOrdered, true, false},
		"new epoch":       {func(c *standbyCase) { c.view.Epoch++ }, true, true},
		"damaged primary": {func(c *standbyCase) { c.view.Nodes[0].Complete = false }, false, true},
	} {
		c := newStandbyCase(tt.change)
		if got := (resyncPlan{cause: causeAhead}).isObsolete(began.Epoch, c.view, c.order != nil); got != tt.canceled {
			t.Errorf("%s: canceled = %t", name, got)
		}
		m := resyncJob{diskState: diskState{dataDir: t.TempDir()}, cluster: fixedView{view: c.view}, view: began, seen: "other data"}
		if err := m.guardDataOverwrite(t.Context(), nil); err == nil || errors.Is(err, errDataChanged) == tt.refused {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestWhatBecomesOfOldData(t *testing.T) {
	for name, tt := range map[string]struct {
		change       func(*resyncJob)
		rewind, keep bool
	}{
		"own replica":       {func(*resyncJob) {}, true, false},
		"no wal_log_hints":  {func(m *resyncJob) { m.control.rewindable = false }, false, false},
		"no checkpoint":     {func(m *resyncJob) { m.control.minRecoveryTimeline = 2 }, false, false},
		"version 16":        {func(m *resyncJob) { m.control.minRecoveryTimeline, m.Version = 2, 16 }, true, false},
		"recovered primary": {func(m *resyncJob) { m.view.Accepted, m.primary.Made[1] = 15, 20 }, false, true},
		"other database":    {func(m *resyncJob) { m.control = controlData{system: "2"} }, false, true},
		"restored":          {func(m *resyncJob) { m.control, m.rec.Checkpoint = controlData{system: "1"}, 1 }, false, true},
		"discarded":         {func(m *resyncJob) { m.control, m.request.Discard = controlData{system: "2"}, true }, false, false},
	} {
		c := newStandbyCase()
		m := resyncJob{view: c.view, primary: c.primary, diskState: diskState{
			dataDir: writeTree(t, "base/16384/1"), rec: c.record, control: controlData{system: "1", rewindable: true},
		}}
		tt.change(&m)
		if rewind, keep := m.canRewind(), m.mustKeepOldData() || m.predatesRecovery(); rewind != tt.rewind || keep != tt.keep {
			t.Errorf("%s: rewind = %t, keep = %t", name, rewind, keep)
		}
	}
}
