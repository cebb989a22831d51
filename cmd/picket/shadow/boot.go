package shadow

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/picket-ha/picket/consensus/atomicfile"
	"github.com/picket-ha/picket/consensus/ids"
)

// RestartDelay is how long a shadow node stays away where picket would have reset its machine: long enough for the takeover
// that would have followed, and less than a real boot, since nobody watches the machine meanwhile.
const RestartDelay = 5 * time.Second

// bootFile has the current boot id. It lies on storage that a reboot clears.
const bootFile = "shadow-boot.json"

type savedBoot struct {
	Machine ids.Boot `json:"machine"` // the boot of the machine itself
	Boot    ids.Boot `json:"boot"`    // the one that the cluster is told of
}

// LoadBootID is the boot id that a shadow node has in the cluster. It changes with each boot of the machine, and with each
// reset that picket would have done. It does not change with a restart of the daemon, because services outlive that.
func LoadBootID(runDir string, machine ids.Boot) (ids.Boot, error) {
	var saved savedBoot
	path := filepath.Join(runDir, bootFile)
	if b, err := os.ReadFile(path); err == nil && json.Unmarshal(b, &saved) == nil && saved.Machine == machine &&
		ids.CheckBoot(saved.Boot) == nil {
		return saved.Boot, nil
	}
	return ResetBootID(runDir, machine)
}

// ResetBootID draws a new boot id, in place of a reset of the machine.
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
