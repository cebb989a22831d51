//go:build race

package nonblock

// raceEnabled makes Read and Write use package net, which tells the race detector that a write to a connection happens
// before the read at its other end.
const raceEnabled = true
