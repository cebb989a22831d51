package reservation

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/picket-ha/picket/consensus/atomicfile"
)

// As whom a disk knows this machine. NVMe goes by the host identifier, which the machine tells when it connects: two
// machines that tell the same one are one host, and what one of them registers lets the other write (NVM Express Base
// Specification, Host Identifier). SCSI goes by ports; iSCSI's are called by the name of the initiator.

// registersByHost reports whether the disk of a path registers hosts, not paths.
func registersByHost(p Path) bool { return strings.HasPrefix(p.Name(), "nvme") }

// Remedies for machines that a disk cannot tell apart.
const (
	uniqueHostIDAdvice = "give each machine its own identifier (cat /proc/sys/kernel/random/uuid > /etc/nvme/hostid; " +
		"echo nqn.2014-08.org.nvmexpress:uuid:$(cat /etc/nvme/hostid) > /etc/nvme/hostnqn), allow it on the storage system, " +
		"and reboot the machine"
	uniqueInitiatorAdvice = "give each machine its own name (echo InitiatorName=$(iscsi-iname) > /etc/iscsi/initiatorname.iscsi), " +
		"allow it on the storage system, and reboot the machine"
)

var errSharedHostID = errors.New("another registered machine has the same NVMe host identifier as this one, as happens with cloned images; " + uniqueHostIDAdvice +
	". If the identifier is unique, this machine has no record of its own earlier key: " + clearKeysAdvice)

// SharedIdentityProblem is what is in the way where another machine says the same of a device: the disk would take both for one. Empty
// where that cannot be, or is not known.
func SharedIdentityProblem(number string) string {
	disks, err := FindDisks("", number)
	if err != nil {
		return ""
	}
	for _, d := range disks {
		for _, p := range d.Paths {
			if text := p.(devicePath).sharedIdentityProblem(); text != "" {
				return text
			}
		}
	}
	return ""
}

func (n devicePath) sharedIdentityProblem() string {
	if !n.isNVMe {
		if name := readInitiatorName("", n.name); name != "" {
			return "the disk cannot distinguish these machines because they have the same iSCSI initiator name, " + name + ": " + uniqueInitiatorAdvice
		}
		return ""
	}
	id := ""
	_ = n.withFD(func(fd int) error { id = readNVMeHostID(fd); return nil })
	if id == "" {
		return ""
	}
	return "the disk cannot distinguish these machines because they have the same NVMe host identifier, " + id + ": " + uniqueHostIDAdvice
}

// readNVMeHostID asks the controller of a namespace for the host identifier of this machine (Get Features, 81h), of 128 bits or
// of 64. No identifier is as good as a unique one: zero stands for a host that no other controller knows.
func readNVMeHostID(fd int) string {
	for _, extended := range []uint32{1, 0} {
		data := make([]byte, 8+8*extended)
		status, err := sendNVMe(fd, nvmeIoctlAdmin, nvmeGetFeatures, [6]uint32{0x81, extended}, data)
		if err == nil && status == 0 && slices.ContainsFunc(data, func(b byte) bool { return b != 0 }) {
			return hex.EncodeToString(data)
		}
	}
	return ""
}

var sessionPattern = regexp.MustCompile(`/(session\d+)/`)

// readInitiatorName is the name by which the iSCSI session of a disk has logged in; empty for any other disk. Root is "" but in
// tests.
func readInitiatorName(root, disk string) string {
	dir, err := filepath.EvalSymlinks(root + "/sys/block/" + disk)
	m := sessionPattern.FindStringSubmatch(dir)
	if err != nil || m == nil {
		return ""
	}
	name, _ := os.ReadFile(root + "/sys/class/iscsi_session/" + m[1] + "/initiatorname")
	return strings.TrimSpace(string(name))
}

// KeyFile is the file of the keys that this machine has registered with NVMe disks, newest last; "" keeps none. Only this
// file tells them from those of a machine with the same host identifier.
type KeyFile string

// maxSavedKeys is how many keys are noted: each start of a group has one.
const maxSavedKeys = 1024

var keyFileMu sync.Mutex

func (n KeyFile) read() (keys []Key, err error) {
	if n == "" {
		return nil, nil
	}
	b, err := os.ReadFile(string(n))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	_ = json.Unmarshal(b, &keys) // what cannot be read notes nothing, and is written anew
	return keys, nil
}

func (n KeyFile) has(k Key) bool {
	keyFileMu.Lock()
	defer keyFileMu.Unlock()
	keys, _ := n.read()
	return slices.Contains(keys, k)
}

func (n KeyFile) add(k Key) error {
	keyFileMu.Lock()
	defer keyFileMu.Unlock()
	keys, err := n.read()
	if err != nil || n == "" || slices.Contains(keys, k) {
		return err
	}
	b, err := json.Marshal(append(keys, k)[max(0, len(keys)+1-maxSavedKeys):])
	if err != nil {
		return err
	}
	return atomicfile.Write(string(n), b, 0o600)
}
