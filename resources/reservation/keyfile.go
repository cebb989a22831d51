package reservation

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/picket-ha/picket/internal/atomicfile"
)

// KeyFile is the path of a file that lists the keys that this machine has registered, newest last. Only this file distinguishes
// them from the keys of another machine that the disk takes for this one, or identifies them after their SCSI session has ended. An
// empty KeyFile records nothing.
type KeyFile string

// maxSavedKeys is the maximum number of keys in a KeyFile. Each start of a group adds one.
const maxSavedKeys = 1024

// keyFileMu serializes access to all key files.
var keyFileMu sync.Mutex

func (f KeyFile) read() (keys []Key, err error) {
	if f == "" {
		return nil, nil
	}
	b, err := os.ReadFile(string(f))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	_ = json.Unmarshal(b, &keys) // A damaged file is not an error; the next add rewrites it.
	return keys, nil
}

func (f KeyFile) has(k Key) bool {
	keyFileMu.Lock()
	defer keyFileMu.Unlock()
	keys, _ := f.read()
	return slices.Contains(keys, k)
}

func (f KeyFile) add(k Key) error {
	keyFileMu.Lock()
	defer keyFileMu.Unlock()
	keys, err := f.read()
	if err != nil || f == "" || slices.Contains(keys, k) {
		return err
	}
	b, err := json.Marshal(append(keys, k)[max(0, len(keys)+1-maxSavedKeys):])
	if err != nil {
		return err
	}
	return atomicfile.Write(string(f), b, 0o600)
}

// KeyFileIn returns the KeyFile in the daemon's state directory, which is "" if there is none.
func KeyFileIn(stateDir string) KeyFile {
	if stateDir == "" {
		return ""
	}
	return KeyFile(filepath.Join(stateDir, "nvme-keys.json"))
}
