// Package proto defines the messages that the lab and a virtual machine exchange over the machine's serial
// control channel. Each message is one line of JSON. Every request gets one response, and responses may arrive
// in any order. The channel crosses no network, so it keeps working when links are cut.
package proto

// PortName is the name of the virtio-serial port. In the machine, the port appears under /dev/virtio-ports.
const PortName = "picket.lab"

// A Request asks a machine to run the program in Argv, unless File, Look, Get or Keep selects a built-in
// operation.
type Request struct {
	ID   uint64   `json:"id"`
	Argv []string `json:"argv"`
	// Stdin is the program's standard input.
	Stdin []byte `json:"stdin,omitempty"`
	// TimeoutMS is the time in milliseconds after which the program is killed. Zero means 10 s.
	TimeoutMS int64 `json:"timeout_ms,omitempty"`
	// Detach starts the program in the background and responds immediately.
	Detach bool `json:"detach,omitempty"`
	// File, if set, is a path to which Stdin is written, with the permissions in Mode.
	File string `json:"file,omitempty"`
	Mode uint32 `json:"mode,omitempty"`
	// Look, if set, requests an Observation, which is returned in Response.Sight.
	Look bool `json:"look,omitempty"`
	// Get, if set, is a path such as /v1/status to fetch from the control socket of the machine's picket daemon
	// within TimeoutMS.
	Get string `json:"get,omitempty"`
	// Keep, if set, is the path of a file that the process PID has open. PID 1 duplicates that descriptor and
	// keeps it, as systemd's file descriptor store does.
	Keep string `json:"keep,omitempty"`
	PID  int    `json:"pid,omitempty"`
}

// A Response is the result of the request with the same ID. A response with ID 0 announces that the machine has
// booted.
type Response struct {
	ID   uint64 `json:"id"`
	Boot string `json:"boot,omitempty"` // the boot ID, in a boot announcement
	Exit int    `json:"exit"`           // exit status, or -1 if killed by a signal or never started
	Out  []byte `json:"out,omitempty"`
	Err  []byte `json:"err,omitempty"` // standard error, or why the program did not start
	// Sight is the result of a request with Look set.
	Sight *Observation `json:"sight,omitempty"`
}

// An Observation lists the IPv4 addresses and shared-disk mounts that a machine's kernel reports at one moment.
type Observation struct {
	Addrs  []string `json:"addrs"`
	Mounts []string `json:"mounts"` // mount points of the shared disk
	Now    int64    `json:"now"`    // the machine's wall clock, in Unix nanoseconds
}

// SharedDisk is the disk that is attached to every machine. ServedDisk is the same disk on a machine that
// accesses it through a storage server. RecordFile is created together with the disk's file system, and holds
// one DiskRecord per line.
const (
	SharedDisk = "/dev/vdb"
	ServedDisk = "/dev/sda"
	RecordFile = "records"
)

// A DiskRecord is a line that a machine's writer appends to RecordFile while the shared disk is mounted.
type DiskRecord struct {
	Node  string `json:"node"`
	Boot  string `json:"boot"`
	Epoch uint64 `json:"epoch"` // the epoch of the machine's group, or 0 if it has none
	Seq   uint64 `json:"seq"`   // numbers the records of one boot, from 1
}

// MaxOutput is the size at which Response.Out and Response.Err are each truncated.
const MaxOutput = 1 << 20

// The kernel command-line parameters that configure a machine.
const (
	ArgName    = "lab.name"    // host name
	ArgModules = "lab.modules" // comma-separated, in load order
	ArgAddr    = "lab.addr"    // IF=MAC=ADDR/LEN, comma-separated
	ArgRoot    = "lab.root"    // the disk to boot systemd from; if absent, the guest program stays PID 1
)

// SearchPath is the value of PATH in a machine.
const SearchPath = "/bin:/usr/bin:/usr/sbin:/sbin"

// RootDisk is the disk that holds Debian, in a machine that boots a distribution.
const RootDisk = "/dev/vdc"
