package watchdog

// Choose returns the device in list whose path is want. If want is [Auto] or empty, it returns the best device,
// preferring those that no other process has open, and the first among equals. self is the PID of this process,
// whose own use of a device does not count. The error describes what is available and what to do.
func Choose(want string, list []Candidate, self int) (Candidate, error) {
	return chooseForSettings(Settings{Device: want}, list, self)
}
