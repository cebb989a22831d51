package linkmon

import "golang.org/x/net/bpf"

// maxFilteredAddrs is how many addresses a filter names: the kernel takes 4096 instructions (BPF_MAXINSNS).
const maxFilteredAddrs = 512

// Where a frame has the sender of an ARP packet: behind 14 bytes of Ethernet (RFC 826).
const (
	senderMACOffset = 14 + 8
	senderIPOffset  = 14 + 14
)

// buildFilter lets through what clash may object to. A network has thousands of machines that ask for each other, and each
// frame would wake the daemon.
func buildFilter(local localAddrs) ([]bpf.RawInstruction, error) {
	const acceptAll = 1 << 16
	if len(local.nicIPs) > maxFilteredAddrs {
		return bpf.Assemble([]bpf.Instruction{bpf.RetConstant{Val: acceptAll}})
	}
	f := []bpf.Instruction{
		bpf.LoadAbsolute{Off: senderMACOffset, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: bigEndian(local.hw[:4]), SkipTrue: 3},
		bpf.LoadAbsolute{Off: senderMACOffset + 4, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: bigEndian(local.hw[4:6]), SkipTrue: 1},
		bpf.RetConstant{Val: acceptAll},
		bpf.LoadAbsolute{Off: senderIPOffset, Size: 4},
	}
	for _, a := range local.nicIPs {
		b := a.As4()
		f = append(f, bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: bigEndian(b[:]), SkipTrue: 1}, bpf.RetConstant{Val: acceptAll})
	}
	return bpf.Assemble(append(f, bpf.RetConstant{Val: 0}))
}

// bigEndian is a number as it stands in a frame.
func bigEndian(b []byte) uint32 {
	n := uint32(0)
	for _, x := range b {
		n = n<<8 | uint32(x)
	}
	return n
}

// attachFilter gives a socket the filter.
func attachFilter(conn interface {
	SetBPF([]bpf.RawInstruction) error
}, local localAddrs) error {
	f, err := buildFilter(local)
	if err != nil {
		return err
	}
	return conn.SetBPF(f)
}
