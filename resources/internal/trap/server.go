package trap

import (
	"bytes"
	"debug/elf"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/picket-ha/picket/resources/process"
)

// A Server is a process in this PID namespace, together with the processes that it forks. A trap must be set again when it changes.
type Server struct {
	PID                        int
	entry                      uint64 // the address of the executable's entry point
	cgroup                     uint64 // 0 without cgroup v2
	namespaceDevice, namespace uint64
}

// FindServer describes the server with the given main process.
func FindServer(pid int) (Server, error) {
	const atEntry, pairSize = 9, 16 // see getauxval(3)
	s := Server{PID: pid}
	vector, err := os.ReadFile(fmt.Sprintf("/proc/%d/auxv", pid))
	if err != nil {
		return s, err
	}
	for ; len(vector) >= pairSize; vector = vector[pairSize:] {
		if binary.NativeEndian.Uint64(vector) == atEntry {
			s.entry = binary.NativeEndian.Uint64(vector[pairSize/2:])
		}
	}
	var st unix.Stat_t
	if dir, err := process.CgroupDirOf(pid); err == nil && unix.Stat(dir, &st) == nil {
		s.cgroup = st.Ino
	}
	err = unix.Stat("/proc/self/ns/pid", &st)
	s.namespaceDevice, s.namespace = uint64(unix.Major(st.Dev))<<20|uint64(unix.Minor(st.Dev)), st.Ino // the kernel's own dev_t
	return s, err
}

// executable returns a path that stays valid when an upgrade replaces the file.
func (s Server) executable() string { return fmt.Sprintf("/proc/%d/exe", s.PID) }

// location holds the offset of a Call's function in the executable, and the address of its argument in the server's memory.
type location struct{ function, argument uint64 }

func (s Server) locate(c Call) (at location, err error) {
	f, err := elf.Open(s.executable())
	if err != nil {
		return at, err
	}
	defer f.Close()
	symbols, err := f.DynamicSymbols()
	if err != nil {
		return at, err
	}
	i := slices.IndexFunc(symbols, func(x elf.Symbol) bool { return x.Name == c.Function && x.Section != elf.SHN_UNDEF })
	if i < 0 || int(symbols[i].Section) >= len(f.Sections) {
		return at, fmt.Errorf("the server's executable does not export %s", c.Function)
	}
	text := f.Sections[symbols[i].Section]
	at.function = symbols[i].Value - text.Addr + text.Offset
	if f.Machine == elf.EM_PPC64 { // Calls from the same file skip the first instructions (PPC64_LOCAL_ENTRY_OFFSET).
		at.function += 1 << (symbols[i].Other >> 5) &^ 3
	}
	section := f.Section(".rodata")
	var constants []byte
	if section != nil {
		if constants, err = io.ReadAll(section.Open()); err != nil {
			return at, err
		}
	}
	argument := []byte(c.Argument + "\x00")
	if n := bytes.Count(constants, argument); n != 1 {
		return at, fmt.Errorf("the server's executable contains %q %d times instead of once", c.Argument, n)
	}
	at.argument = s.entry - f.Entry + section.Addr + uint64(bytes.Index(constants, argument))
	return at, nil
}
