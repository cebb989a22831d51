package linkmon

import "golang.org/x/net/bpf"

// maxFilteredAddrs is the maximum number of addresses in a filter. It keeps the program within the kernel's
// limit of 4096 instructions (BPF_MAXINSNS).
const maxFilteredAddrs = 512

// Offsets of the ARP sender fields in a frame, which starts with a 14-byte Ethernet header (RFC 826).
const (
	senderMACOffset = 14 + 8
	senderIPOffset  = 14 + 14
)

// buildFilter returns a BPF program that accepts only frames whose sender has the NIC's hardware address or one
// of its IP addresses. Without it, every ARP request on a network with thousands of machines would wake the
// daemon. If the NIC has more than maxFilteredAddrs addresses, the program accepts all frames.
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

// bigEndian decodes up to four bytes in network byte order.
func bigEndian(b []byte) uint32 {
	n := uint32(0)
	for _, x := range b {
		n = n<<8 | uint32(x)
	}
	return n
}

// attachFilter attaches the program from buildFilter to conn.
func attachFilter(conn interface {
	SetBPF([]bpf.RawInstruction) error
}, local localAddrs) error {
	f, err := buildFilter(local)
	if err != nil {
		return err
	}
	return conn.SetBPF(f)
}
