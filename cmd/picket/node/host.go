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

// Host is what the machine says of itself. Tests and labs fill it themselves.
type Host struct {
	Boot ids.Boot
	UUID string
}

const (
	bootIDFile = "/proc/sys/kernel/random/boot_id"
	uuidFile   = "/sys/class/dmi/id/product_uuid"
	// uuidEnv stands in for the DMI uuid where a lab gives several nodes one machine.
	uuidEnv = "PICKET_MACHINE_UUID"
)

// ReadHost reads the boot id (random(4)) and the machine's DMI uuid (SMBIOS 3, type 1). A uuid that
// cannot be read is "": fencing evidence that needs it is then refused, and status says so.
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

// BootClock reads CLOCK_BOOTTIME (clock_gettime(2)): it is not stepped and counts suspended time.
func BootClock() time.Duration { return readClock(unix.CLOCK_BOOTTIME) }

// rawClock reads CLOCK_MONOTONIC_RAW (clock_gettime(2)): nothing slews it, and it does not count suspended time.
func rawClock() time.Duration { return readClock(unix.CLOCK_MONOTONIC_RAW) }

func readClock(clock int32) time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(clock, &ts); err != nil {
		panic("clock_gettime: " + err.Error())
	}
	return time.Duration(ts.Nano())
}

// newSessionID draws the mark of this process, never zero.
func newSessionID() (uint64, error) {
	var b [8]byte
	if _, err := rand.Read(b[:]); err != nil {
		return 0, fmt.Errorf("generate the session id: %w", err)
	}
	return binary.BigEndian.Uint64(b[:]) | 1, nil
}
