package driver

import (
	"github.com/picket-ha/picket/consensus/core"
	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/consensus/reason"
	"github.com/picket-ha/picket/consensus/state"
	"github.com/picket-ha/picket/heartbeat"
)

// Doubt is the former name of [Driver.RecheckPeers].
//
// Deprecated: Use [Driver.RecheckPeers] instead.
func (d *Driver) Doubt() { d.RecheckPeers() }

// Poke is the former name of [Driver.RecheckLeader].
//
// Deprecated: Use [Driver.RecheckLeader] instead.
func (d *Driver) Poke() { d.RecheckLeader() }

// StandsStill is the former name of [Driver.IsStalled].
//
// Deprecated: Use [Driver.IsStalled] instead.
func (d *Driver) StandsStill(t state.Timing) bool { return d.IsStalled(t) }

// Content is the former name of [Driver.HeartbeatContent].
//
// Deprecated: Use [Driver.HeartbeatContent] instead.
func (d *Driver) Content() heartbeat.Beat { return d.HeartbeatContent() }

// Message is the former name of [Driver.HandleMessage].
//
// Deprecated: Use [Driver.HandleMessage] instead.
func (d *Driver) Message(from ids.Node, b []byte) error { return d.HandleMessage(from, b) }

// Refused is the former name of [RefusedError].
//
// Deprecated: Use [RefusedError] instead.
type Refused = RefusedError

// SetStart is the former name of [Driver.SetStartCounterAndIndex].
//
// Deprecated: Use [Driver.SetStartCounterAndIndex] instead.
func (d *Driver) SetStart(n uint64, stored uint64) { d.SetStartCounterAndIndex(n, stored) }

// Beat is the former name of [Driver.PostHeartbeat].
//
// Deprecated: Use [Driver.PostHeartbeat] instead.
func (d *Driver) Beat(b core.Beat) { d.PostHeartbeat(b) }

// Offer is the former name of [Driver.TryPost].
//
// Deprecated: Use [Driver.TryPost] instead.
func (d *Driver) Offer(ev core.Event) { d.TryPost(ev) }

// Dropped is the former name of [Driver.DroppedEventCount].
//
// Deprecated: Use [Driver.DroppedEventCount] instead.
func (d *Driver) Dropped() uint64 { return d.DroppedEventCount() }

// EntryRefused is the former name of [Driver.ReportRefusedEntry].
//
// Deprecated: Use [Driver.ReportRefusedEntry] instead.
func (d *Driver) EntryRefused(why reason.Reason) { d.ReportRefusedEntry(why) }
