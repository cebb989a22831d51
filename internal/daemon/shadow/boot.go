package shadow

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/picket-ha/picket/consensus/ids"
	"github.com/picket-ha/picket/internal/atomicfile"
)

// RestartDelay is how long a shadow node stays down when picket would have reset its machine. It is long enough
// for the failover that would have followed, but shorter than a real boot, because nothing observes the machine
// in the meantime.
const RestartDelay = 5 * time.Second

// bootFile is the name of the file that holds the simulated boot ID. It is stored in a directory that a reboot
// clears.
const bootFile = "shadow-boot.json"

// savedBoot is the content of bootFile.
type savedBoot struct {
	Machine ids.Boot `json:"machine"` // the machine's real boot ID
	Boot    ids.Boot `json:"boot"`    // the boot ID that is reported to the cluster
}

// LoadOrCreateBootID returns the boot ID that a shadow node reports to the cluster, and creates one if runDir holds
// none for the machine's current boot. The ID changes with each real boot and with each reset that picket would
// have performed. It does not change when the daemon restarts, because services survive that.
func LoadOrCreateBootID(runDir string, machine ids.Boot) (ids.Boot, error) {
	var saved savedBoot
	path := filepath.Join(runDir, bootFile)
	if b, err := os.ReadFile(path); err == nil && json.Unmarshal(b, &saved) == nil && saved.Machine == machine &&
		ids.CheckBoot(saved.Boot) == nil {
		return saved.Boot, nil
	}
	return ResetBootID(runDir, machine)
}

// ResetBootID simulates a reset of the machine by generating a new boot ID and storing it in runDir.
func ResetBootID(runDir string, machine ids.Boot) (ids.Boot, error) {
	var r [8]byte
	if _, err := rand.Read(r[:]); err != nil {
		return "", fmt.Errorf("generate a boot id: %w", err)
	}
	saved := savedBoot{Machine: machine, Boot: ids.Boot(hex.EncodeToString(r[:]) + "-shadow")}
	b, err := json.Marshal(saved)
	if err == nil {
		err = os.MkdirAll(runDir, 0o755)
	}
	if err == nil {
		err = atomicfile.Write(filepath.Join(runDir, bootFile), b, 0o600)
	}
	if err != nil {
		return "", fmt.Errorf("save the boot id for shadow mode: %w", err)
	}
	return saved.Boot, nil
}
