package lease

// IsIdle reports whether no streak is in progress.
func (o *Owner) IsIdle() bool { return o.streakStart == 0 }
