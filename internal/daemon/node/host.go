package node

import (
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/fencing"
)

// Host identifies the machine and its current boot. Tests and labs supply their own values.
type Host struct {
	// kernel boot ID
	Boot ids.Boot
	// DMI UUID, or "" if it is unknown
	UUID string
}

const (
	bootIDFile = "/proc/sys/kernel/random/boot_id"
	uuidFile   = "/sys/class/dmi/id/product_uuid"
	// uuidEnv is the environment variable that overrides the DMI UUID, for labs that run several nodes on one
	// machine.
	uuidEnv = "PICKET_MACHINE_UUID"
)

// ReadHost reads the boot ID (random(4)) and the machine's DMI UUID (SMBIOS 3, type 1). If the UUID cannot be
// read, Host.UUID is empty. Fencing evidence that depends on the UUID is then refused, and the status reports
// this.
func ReadHost() (Host, error) {
	b, err := os.ReadFile(bootIDFile)
	if err != nil {
		return Host{}, fmt.Errorf("read the boot id: %w", err)
	}
	h := Host{Boot: ids.Boot(strings.TrimSpace(string(b)))}
	if err := ids.CheckBoot(h.Boot); err != nil {
		return Host{}, fmt.Errorf("%s: %w", bootIDFile, err)
	}
	uuid := os.Getenv(uuidEnv)
	if uuid == "" {
		if b, err := os.ReadFile(uuidFile); err == nil {
			uuid = strings.TrimSpace(string(b))
		}
	}
	if u, err := fencing.CanonicalUUID(uuid); err == nil {
		h.UUID = u
	}
	return h, nil
}

// BootClock reads CLOCK_BOOTTIME (clock_gettime(2)), which is never stepped and includes time spent in suspend.
func BootClock() time.Duration { return readClock(unix.CLOCK_BOOTTIME) }

// rawClock reads CLOCK_MONOTONIC_RAW (clock_gettime(2)), which is never slewed and excludes time spent in
// suspend.
func rawClock() time.Duration { return readClock(unix.CLOCK_MONOTONIC_RAW) }

func readClock(clock int32) time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(clock, &ts); err != nil {
		panic("clock_gettime: " + err.Error())
	}
	return time.Duration(ts.Nano())
}

// newSessionID returns a random, nonzero number that identifies this process.
func newSessionID() (uint64, error) {
	var b [8]byte
	if _, err := rand.Read(b[:]); err != nil {
		return 0, fmt.Errorf("generate the session id: %w", err)
	}
	return binary.BigEndian.Uint64(b[:]) | 1, nil
}
