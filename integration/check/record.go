// Package check verifies, independently of picket, that a virtual IP (VIP) in a lab never has two owners. Its
// observers are a neighbour (ARP) prober, an ICMP echo prober and an agent on each node that reports and locks
// the node's VIPs. Run merges their records with the lab's power record and checks the result.
//
// The package neither reads picket's status nor links its code, because a check that trusted the system under
// test would prove nothing.
package check

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// Stream names one kind of observation. Its records are in the file STREAM.jsonl in the record directory.
type Stream string

// The streams. Each is written by exactly one kind of observer.
const (
	// StreamARP holds one record for each ARP or neighbour discovery probe, whether or not it got a reply.
	StreamARP Stream = "arp"
	// StreamEcho holds one record for each ICMP echo reply, and one tally per second.
	StreamEcho Stream = "echo"
	// StreamWriter holds the agents' sightings of VIPs on their nodes.
	StreamWriter Stream = "writer"
	// StreamLock holds the agents' operations on the lock files of the VIPs.
	StreamLock Stream = "lock"
	// StreamPower holds every boot and shutdown of a node, whatever its cause.
	StreamPower Stream = "power"
	// StreamBMC holds the commands that the BMCs received.
	StreamBMC Stream = "bmc"
	// StreamFault holds the faults that the harness injected or removed.
	StreamFault Stream = "fault"
)

// Streams returns all streams in a fixed order.
func Streams() []Stream {
	return []Stream{StreamARP, StreamEcho, StreamWriter, StreamLock, StreamPower, StreamBMC, StreamFault}
}

// Values of Record.Kind, grouped by stream.
const (
	// KindProbe in StreamARP marks the end of the window of probe N. MACs lists the hosts that replied.
	KindProbe = "probe"
	// KindReply in StreamEcho means that the reply to probe N arrived at T.
	KindReply = "reply"
	// KindTally in StreamEcho shows that the prober is running. It has sent N probes and received Got replies
	// so far.
	KindTally = "tally"
	// KindAcquire in StreamWriter is the first sighting of a VIP on a node.
	KindAcquire = "acquire"
	// KindWrite in StreamWriter means that the VIP is still on the node. Seq increases by one each time.
	KindWrite = "write"
	// KindRelease in StreamWriter means that the VIP has been removed or has stopped responding. From is the time of the
	// last sighting.
	KindRelease = "release"
	// KindBusy in StreamLock means that another node held the lock when the VIP appeared.
	KindBusy = "busy"
	// KindLocked in StreamLock means that the agent took the lock after waiting for Wait.
	KindLocked = "locked"
	// KindUnlocked in StreamLock means that the VIP was removed and the agent released the lock or stopped
	// waiting for it.
	KindUnlocked = "unlocked"
	// KindBoot in StreamPower means that the node has booted. Boot is its new boot ID.
	KindBoot = "boot"
	// KindOff in StreamPower means that the node was powered off and all of its processes have been reaped.
	KindOff = "off"
	// KindReset in StreamPower means that the node shut itself down in order to restart (reboot(2)).
	KindReset = "reset"
	// KindHalt in StreamPower means that the node shut itself down and stays off.
	KindHalt = "halt"
)

// Record is one line of a stream. All streams use this one flat type so that they can be merged into a single
// timeline. Except for Wall, its times are harness times (see Now). All namespaces of a lab share that clock,
// so times from different nodes are comparable.
type Record struct {
	// T is the time at which the harness recorded the observation. For KindReply it is the arrival time of the
	// reply.
	T      int64  `json:"t"`
	Stream Stream `json:"stream"`
	Kind   string `json:"kind"`
	Node   string `json:"node,omitempty"`
	Boot   string `json:"boot,omitempty"`
	VIP    string `json:"vip,omitempty"`
	// From and To bracket a sighting: the agent queried the kernel at From and had the result at To.
	From int64 `json:"from,omitempty"`
	To   int64 `json:"to,omitempty"`
	// Seq numbers the reports of one uninterrupted presence of a VIP on a node, starting at 1.
	Seq uint64 `json:"seq,omitempty"`
	// N is the number of a probe or, in a tally, the number of probes sent. Got is the number of replies in a
	// tally.
	N   uint64 `json:"n,omitempty"`
	Got uint64 `json:"got,omitempty"`
	// MACs lists the distinct hosts that replied to a neighbour probe, in order of arrival.
	MACs []string `json:"macs,omitempty"`
	// Wait is how long the agent waited for a lock, in nanoseconds.
	Wait int64 `json:"wait,omitempty"`
	// Source is the cause of a power record ("lab", "bmc" or "self"), or the sender's address in a BMC record.
	Source string `json:"source,omitempty"`
	// Wall is the wall clock time at T, in Unix nanoseconds, for records that are compared with a log. It
	// cannot be derived from T, because the wall clock may be set and drifts relative to the harness clock.
	Wall int64 `json:"wall,omitempty"`
	// Text is a human-readable description.
	Text string `json:"text,omitempty"`
}

// Now returns the harness time, which is CLOCK_MONOTONIC_RAW in nanoseconds (clock_gettime(2)). NTP does not
// slew this clock, and none of the namespaces that the lab uses affects it.
func Now() int64 {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC_RAW, &ts); err != nil {
		// Linux has had this clock since 2.6.28, and the records are meaningless without it.
		panic(fmt.Sprintf("check: CLOCK_MONOTONIC_RAW: %v", err))
	}
	return ts.Nano()
}

// formatSeconds formats a duration in nanoseconds as signed seconds with three decimals.
func formatSeconds(ns int64) string {
	return fmt.Sprintf("%+.3fs", time.Duration(ns).Seconds())
}
