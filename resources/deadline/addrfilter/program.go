package addrfilter

import (
	"strconv"

	"github.com/cilium/ebpf/asm"
	"golang.org/x/sys/unix"
)

// The results of a program.
const (
	verdictNext = -1 // TCX_NEXT: other programs and tc filters still see the packet
	verdictDrop = 2  // TCX_DROP
)

// Offsets in struct __sk_buff.
const (
	skbLen            = 0
	skbProtocol       = 16
	skbIngressIfindex = 36
	skbTCIndex        = 44
)

// arrivedBit is set in tc_index of a packet that already had a blocked source address when it arrived. The packet then comes from the
// address's next owner, and was not translated on this machine.
const arrivedBit = 1 << 15

// Offsets, sizes and values in packets.
const (
	vlanProtocol, vlanSize      = 2, 4
	ipv4Source, ipv4Destination = 12, 16
	arpHardwareSize, arpSize    = 4, 8 // the addresses follow the fixed part

	ipv6NextHeader, ipv6HopLimit          = 6, 7
	ipv6Source, ipv6Destination, ipv6Size = 8, 24, 40

	neighborSolicitation, neighborAdvertisement = 135, 136
	neighborTarget                              = 8

	maxNesting    = 8  // of VLAN tags, and of IPv6 extension headers
	maxLinkHeader = 64 // at least the size of any link-layer header
)

// Registers that survive a helper call.
const (
	regPacket = asm.R6
	regOffset = asm.R7 // of the current header, from the start of the network header
	regCount  = asm.R8 // a loop counter, or the time in dropIfBlocked
	regWindow = asm.R9
)

// Variables on the stack.
const (
	stackKey     = -16
	stackKeyIPv4 = stackKey + 12
	stackScratch = stackKey - 8
	stackIPv6    = stackScratch - ipv6Size
)

// ingressProgram drops IP packets to a blocked address, and ARP packets and neighbor solicitations that ask for it.
func ingressProgram(mapFD int) asm.Instructions {
	b := newBuilder(mapFD)
	// The kernel has removed the outer VLAN tag. It removes further priority tags without running the program again.
	b.label("protocol")
	b.dispatch()
	b.emit(asm.JEq.Imm(asm.R0, unix.ETH_P_8021Q, "tag"), asm.JNE.Imm(asm.R0, unix.ETH_P_8021AD, "next"))
	b.label("tag")
	b.read(stackScratch, vlanProtocol, 2, "next")
	b.emit(
		asm.LoadMem(asm.R0, asm.RFP, stackScratch, asm.Half),
		asm.Add.Imm(regOffset, vlanSize),
		asm.JLE.Imm(regOffset, maxNesting*vlanSize, "protocol"),
		asm.Ja.Label("next"),
	)

	b.label("arp")
	b.readARPSender(stackScratch)
	b.emit(asm.Add.Reg(regOffset, regCount))
	b.read(stackKeyIPv4, arpSize+4, 4, "next")
	b.emit( // the new owner's announcement has the address as both sender and target
		asm.LoadMem(asm.R0, asm.RFP, stackScratch, asm.Word),
		asm.LoadMem(asm.R1, asm.RFP, stackKeyIPv4, asm.Word),
		asm.JEq.Reg(asm.R0, asm.R1, "next"),
		asm.Ja.Label("ipv4 key"),
	)

	b.label("ipv6")
	b.readNeighborTarget(neighborSolicitation, "ipv6 header")
	b.dropIfBlocked(stackKey, "ipv6 header")
	return b.finish(ipv4Destination, ipv6Destination)
}

// egressProgram drops IP packets from a blocked address, and this machine's ARP packets and neighbor advertisements that
// claim it. It need not parse VLAN tags, because it sees the packet on the VLAN interface before a tag is added.
func egressProgram(mapFD int) asm.Instructions {
	b := newBuilder(mapFD)
	b.egress = true
	b.dispatch()
	b.emit(asm.Ja.Label("next"))

	b.label("arp")
	b.passIfBridged()
	b.readARPSender(stackKeyIPv4)
	b.emit(asm.Ja.Label("ipv4 key"))

	b.label("ipv6")
	b.readNeighborTarget(neighborAdvertisement, "ipv6 header")
	b.passIfBridged()
	b.dropIfBlocked(stackKey, "ipv6 header")
	return b.finish(ipv4Source, ipv6Source)
}

// builder assembles a program.
type builder struct {
	mapFD   int
	egress  bool
	code    asm.Instructions
	pending string // the label of the next instruction
}

// newBuilder begins a program, and leaves the packet's EtherType in R0.
func newBuilder(mapFD int) *builder {
	return &builder{mapFD: mapFD, code: asm.Instructions{
		asm.Mov.Reg(regPacket, asm.R1),
		asm.Mov.Imm(regOffset, 0),
		asm.LoadMem(asm.R0, regPacket, skbProtocol, asm.Word),
	}}
}

func (b *builder) emit(code ...asm.Instruction) {
	if b.pending != "" {
		code[0], b.pending = code[0].WithSymbol(b.pending), ""
	}
	b.code = append(b.code, code...)
}

func (b *builder) label(name string) {
	if b.pending != "" {
		b.emit(asm.Ja.Label(name)) // an instruction has only one label; the kernel removes this jump
	}
	b.pending = name
}

// dispatch converts the EtherType in R0 to host byte order, and jumps to its code if there is any.
func (b *builder) dispatch() {
	b.emit(
		asm.HostTo(asm.BE, asm.R0, asm.Half),
		asm.JEq.Imm(asm.R0, unix.ETH_P_IP, "ipv4"),
		asm.JEq.Imm(asm.R0, unix.ETH_P_IPV6, "ipv6"),
		asm.JEq.Imm(asm.R0, unix.ETH_P_ARP, "arp"),
	)
}

// passIfBridged ends the program for a packet that arrived on another interface.
func (b *builder) passIfBridged() {
	b.emit(asm.LoadMem(asm.R0, regPacket, skbIngressIfindex, asm.Word), asm.JNE.Imm(asm.R0, 0, "next"))
}

// read copies bytes of the current header to the stack, or jumps to short if the packet ends before them. The helper
// works with any link-layer header, but reads only the linear part of a packet, which is therefore extended if necessary.
func (b *builder) read(to, offset, size int32, short string) {
	id := strconv.Itoa(len(b.code))
	load := func() {
		b.emit(
			asm.Mov.Reg(asm.R1, regPacket),
			asm.Mov.Reg(asm.R2, regOffset), asm.Add.Imm(asm.R2, offset),
			asm.Mov.Reg(asm.R3, asm.RFP), asm.Add.Imm(asm.R3, to),
			asm.Mov.Imm(asm.R4, size),
			asm.Mov.Imm(asm.R5, unix.BPF_HDR_START_NET),
			asm.FnSkbLoadBytesRelative.Call(),
		)
	}
	load()
	b.emit(
		asm.JEq.Imm(asm.R0, 0, "done"+id),
		asm.Mov.Reg(asm.R2, regOffset), asm.Add.Imm(asm.R2, maxLinkHeader+offset+size),
		asm.LoadMem(asm.R1, regPacket, skbLen, asm.Word),
		asm.JLE.Reg(asm.R2, asm.R1, "pull"+id),
		asm.Mov.Reg(asm.R2, asm.R1),
	)
	b.label("pull" + id)
	b.emit(asm.Mov.Reg(asm.R1, regPacket), asm.FnSkbPullData.Call(), asm.JNE.Imm(asm.R0, 0, "drop")) // out of memory
	load()
	b.emit(asm.JNE.Imm(asm.R0, 0, short))
	b.label("done" + id)
}

// readARPSender reads the sender's IP address. It leaves the size of a hardware address in regCount, and advances
// regOffset by that size.
func (b *builder) readARPSender(to int32) {
	b.read(stackScratch, arpHardwareSize, 1, "next")
	b.emit(asm.LoadMem(regCount, asm.RFP, stackScratch, asm.Byte), asm.Add.Reg(regOffset, regCount))
	b.read(to, arpSize, 4, "next")
}

// readNeighborTarget reads the IPv6 header into stackIPv6. If the packet is a neighbor discovery message of the given
// type, it then reads the target into stackKey. Otherwise it jumps to other.
func (b *builder) readNeighborTarget(icmpType int32, other string) {
	b.read(stackIPv6, 0, ipv6Size, "next")
	b.emit(
		asm.LoadMem(asm.R0, asm.RFP, stackIPv6+ipv6HopLimit, asm.Byte),
		asm.JNE.Imm(asm.R0, 255, other), // a receiver ignores such a message (RFC 4861)
		asm.LoadMem(asm.R0, asm.RFP, stackIPv6+ipv6NextHeader, asm.Byte),
		asm.Add.Imm(regOffset, ipv6Size),
		asm.Mov.Imm(regCount, 0),
	)
	b.label("next header")
	b.emit(
		asm.JEq.Imm(asm.R0, unix.IPPROTO_ICMPV6, "icmp"),
		asm.JEq.Imm(asm.R0, unix.IPPROTO_HOPOPTS, "extension"),
		asm.JEq.Imm(asm.R0, unix.IPPROTO_ROUTING, "extension"),
		asm.JNE.Imm(asm.R0, unix.IPPROTO_DSTOPTS, other),
	)
	b.label("extension")
	b.read(stackScratch, 0, 2, other)
	b.emit( // the length is in units of 8 bytes, and excludes the first unit
		asm.LoadMem(asm.R0, asm.RFP, stackScratch+1, asm.Byte),
		asm.Add.Imm(asm.R0, 1), asm.LSh.Imm(asm.R0, 3), asm.Add.Reg(regOffset, asm.R0),
		asm.LoadMem(asm.R0, asm.RFP, stackScratch, asm.Byte),
		asm.Add.Imm(regCount, 1),
		asm.JLE.Imm(regCount, maxNesting, "next header"),
		asm.Ja.Label(other),
	)
	b.label("icmp")
	b.read(stackScratch, 0, 1, other)
	b.emit(asm.LoadMem(asm.R0, asm.RFP, stackScratch, asm.Byte), asm.JNE.Imm(asm.R0, icmpType, other))
	b.read(stackKey, neighborTarget, 16, other)
}

// completeIPv4Key puts the prefix ::ffff:0:0/96 before stackKeyIPv4.
func (b *builder) completeIPv4Key() {
	b.emit(
		asm.StoreImm(asm.RFP, stackKey, 0, asm.Word),
		asm.StoreImm(asm.RFP, stackKey+4, 0, asm.Word),
		asm.Mov.Imm(asm.R0, 0xffff), asm.HostTo(asm.BE, asm.R0, asm.Word),
		asm.StoreMem(asm.RFP, stackKey+8, asm.R0, asm.Word),
	)
}

// lookUp leaves the window of the address on the stack in R0, or jumps to absent.
func (b *builder) lookUp(addr int32, absent string) {
	b.emit(
		asm.LoadMapPtr(asm.R1, b.mapFD),
		asm.Mov.Reg(asm.R2, asm.RFP), asm.Add.Imm(asm.R2, addr),
		asm.FnMapLookupElem.Call(),
		asm.JEq.Imm(asm.R0, 0, absent),
	)
}

// markIfListed sets arrivedBit if the address on the stack has an entry. done labels the next instruction.
func (b *builder) markIfListed(addr int32, done string) {
	b.lookUp(addr, done)
	b.emit(
		asm.LoadMem(asm.R0, regPacket, skbTCIndex, asm.Word),
		asm.Or.Imm(asm.R0, arrivedBit),
		asm.StoreMem(regPacket, skbTCIndex, asm.R0, asm.Word),
	)
	b.label(done)
}

// dropIfBlocked drops the packet if the address on the stack is blocked now, and otherwise jumps to pass. Before the
// deadline it takes no lock, so processors do not contend for the entry of a healthy address.
func (b *builder) dropIfBlocked(addr int32, pass string) {
	b.lookUp(addr, pass)
	b.emit(
		asm.Mov.Reg(regWindow, asm.R0),
		asm.FnKtimeGetBootNs.Call(),
		asm.Mov.Reg(regCount, asm.R0),
		asm.LoadMem(asm.R1, regWindow, fromOffset, asm.DWord),
		asm.JLT.Reg(regCount, asm.R1, pass),

		// Parsing is over, so regOffset and regWindow can hold the two times.
		asm.Mov.Reg(asm.R1, regWindow), asm.Add.Imm(asm.R1, lockOffset),
		asm.FnSpinLock.Call(),
		asm.Mov.Reg(asm.R1, regWindow), asm.Add.Imm(asm.R1, lockOffset),
		asm.LoadMem(regOffset, regWindow, fromOffset, asm.DWord),
		asm.LoadMem(regWindow, regWindow, untilOffset, asm.DWord),
		asm.FnSpinUnlock.Call(),
		asm.JLT.Reg(regCount, regOffset, pass),
		asm.JLT.Reg(regCount, regWindow, "drop"),
	)
	if b.egress { // Until does not apply to the packets that this machine has created or translated
		b.emit(asm.LoadMem(asm.R0, regPacket, skbTCIndex, asm.Word), asm.And.Imm(asm.R0, arrivedBit), asm.JEq.Imm(asm.R0, 0, "drop"))
	}
	b.emit(asm.Ja.Label(pass))
}

// finish adds the checks of the addresses at the given offsets in the IP headers, and the exits.
func (b *builder) finish(ipv4Addr, ipv6Addr int32) asm.Instructions {
	b.label("ipv6 header")
	if !b.egress {
		b.markIfListed(stackIPv6+ipv6Source, "ipv6 marked")
	}
	b.dropIfBlocked(stackIPv6+ipv6Addr, "next")

	b.label("ipv4")
	if !b.egress {
		b.read(stackKeyIPv4, ipv4Source, 4, "next")
		b.completeIPv4Key()
		b.markIfListed(stackKey, "ipv4 marked")
	}
	b.read(stackKeyIPv4, ipv4Addr, 4, "next")
	b.label("ipv4 key")
	b.completeIPv4Key()
	b.dropIfBlocked(stackKey, "next")

	b.label("next")
	b.emit(asm.Mov.Imm(asm.R0, verdictNext), asm.Return())
	b.label("drop")
	b.emit(asm.Mov.Imm(asm.R0, verdictDrop), asm.Return())
	return b.code
}
