package control

// SayWhyNot is the former name of [RecordStartError].
//
// Deprecated: Use [RecordStartError] instead.
func SayWhyNot(socket string, startErr error) error { return RecordStartError(socket, startErr) }

// Cut is the former name of [Truncate].
//
// Deprecated: Use [Truncate] instead.
func Cut(s string, n int) string { return Truncate(s, n) }

// History is the former name of [EventLog.AppendHistory].
//
// Deprecated: Use [EventLog.AppendHistory] instead.
func (l *EventLog) History(e Event) { l.AppendHistory(e) }

// Tries is the former name of [Event.StartsAttempt].
//
// Deprecated: Use [Event.StartsAttempt] instead.
func (e Event) Tries() bool { return e.StartsAttempt() }
