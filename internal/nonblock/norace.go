//go:build !race

package nonblock

const raceEnabled = false
