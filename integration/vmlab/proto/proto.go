// Package proto is what a machine of the lab and the lab say to each other over the machine's serial
// control channel: one JSON object a line, one answer for each order, in any order. The channel does not
// cross any network, so no cut silences it.
package proto

// PortName is the name of the virtio-serial port: /dev/virtio-ports/Port in the machine.
const PortName = "picket.lab"

// Request asks for one program to be run.
type Request struct {
	ID   uint64   `json:"id"`
	Argv []string `json:"argv"`
	// Stdin is given to the program.
	Stdin []byte `json:"stdin,omitempty"`
	// TimeoutMS ends the program; 0 means 10 s.
	TimeoutMS int64 `json:"timeout_ms,omitempty"`
	// Detach starts the program and answers at once; it goes on.
	Detach bool `json:"detach,omitempty"`
	// File, when set, writes Stdin to that path with mode Mode instead of running anything.
	File string `json:"file,omitempty"`
	Mode uint32 `json:"mode,omitempty"`
	// Look, when set, asks what the machine has: the answer's Sight.
	Look bool `json:"look,omitempty"`
	// Get, when set, asks the machine's picket over its control socket, within TimeoutMS: a path such as /v1/status.
	Get string `json:"get,omitempty"`
	// Keep, when set, makes pid 1 hold a duplicate of the descriptor that process PID has of that path, as systemd's
	// store of descriptors does.
	Keep string `json:"keep,omitempty"`
	PID  int    `json:"pid,omitempty"`
}

// Response is the outcome of an order. An answer with ID 0 is the machine's greeting: it has booted.
type Response struct {
	ID   uint64 `json:"id"`
	Boot string `json:"boot,omitempty"` // the greeting: the boot id
	Exit int    `json:"exit"`           // exit status; -1 when it was ended by a signal or never ran
	Out  []byte `json:"out,omitempty"`
	Err  []byte `json:"err,omitempty"` // standard error, or why it never ran
	// Sight answers Look.
	Sight *Observation `json:"sight,omitempty"`
}

// Observation is what a machine has at one moment, as its kernel says.
type Observation struct {
	Addrs  []string `json:"addrs"`
	Mounts []string `json:"mounts"` // where SharedDisk is mounted
	Now    int64    `json:"now"`    // its wall clock, ns since 1970
}

// SharedDisk is the disk that every machine reaches, ServedDisk the same one where a machine has it from a storage
// server; RecordFile lies on it, made with it, and holds one DiskRecord a line.
const (
	SharedDisk = "/dev/vdb"
	ServedDisk = "/dev/sda"
	RecordFile = "records"
)

// DiskRecord is what the writer of a machine appends while it has the shared disk.
type DiskRecord struct {
	Node  string `json:"node"`
	Boot  string `json:"boot"`
	Epoch uint64 `json:"epoch"` // of the grant; 0 when the machine has none
	Seq   uint64 `json:"seq"`   // counts the machine's records of one boot, from 1
}

// MaxOutput bounds each of Out and Err; the rest is cut off.
const MaxOutput = 1 << 20

// Words of the kernel command line that tell a machine who it is.
const (
	ArgName    = "lab.name"    // host name
	ArgModules = "lab.modules" // comma-separated, in the order of loading
	ArgAddr    = "lab.addr"    // IF=MAC=ADDR/LEN, comma-separated
	ArgRoot    = "lab.root"    // the disk whose systemd becomes pid 1; none: the guest stays it
)

// SearchPath is where a machine's programs are looked for.
const SearchPath = "/bin:/usr/bin:/usr/sbin:/sbin"

// RootDisk is the disk with a Debian on it, in a machine that has one.
const RootDisk = "/dev/vdc"
