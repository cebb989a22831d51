package ipmi

import (
	"context"
)

// First is the former name of [FirstEntryID].
//
// Deprecated: Use [FirstEntryID] instead.
const First = FirstEntryID

// End is the former name of [LastEntryID].
//
// Deprecated: Use [LastEntryID] instead.
const End = LastEntryID

// Answers is the former name of [Device.IsReachable].
//
// Deprecated: Use [Device.IsReachable] instead.
func (d *Device) Answers(ctx context.Context) bool { return d.IsReachable(ctx) }

// Free is the former name of [EventLog.FreeEntryCount].
//
// Deprecated: Use [EventLog.FreeEntryCount] instead.
func (l *EventLog) Free(ctx context.Context) (int, error) { return l.FreeEntryCount(ctx) }

// Local is the former name of [EventLog.IsInBand].
//
// Deprecated: Use [EventLog.IsInBand] instead.
func (l *EventLog) Local(ctx context.Context) (bool, error) { return l.IsInBand(ctx) }
