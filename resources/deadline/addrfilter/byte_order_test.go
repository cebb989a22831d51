package addrfilter

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"slices"
	"testing"

	"github.com/cilium/ebpf/asm"
)

// These tests need no kernel, so that "make big-endian" can run them under user-mode emulation.

func TestProgramsAssemble(t *testing.T) {
	for _, d := range slices.Concat(directions, cgroupDirections) {
		for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
			if err := d.program(3).Marshal(new(bytes.Buffer), order); err != nil {
				t.Errorf("%s, %v: %v", d.name, order, err)
			}
		}
	}
}

// TestKeysInNativeByteOrder checks that the programs find the addresses in a packet, and build the same keys as the table does.
func TestKeysInNativeByteOrder(t *testing.T) {
	from4, to4, from6, to6 := netip.MustParseAddr("10.1.2.3"), netip.MustParseAddr("10.4.5.6"), netip.MustParseAddr("fd01::2"), netip.MustParseAddr("fd03::4")
	mac := make([]byte, 6)
	ip4 := slices.Concat([]byte{8, 0, 0x45, 13: 0}, from4.AsSlice(), to4.AsSlice())
	ip6 := slices.Concat([]byte{0x86, 0xdd, 0x60, 9: 64}, from6.AsSlice(), to6.AsSlice())
	request := slices.Concat([]byte{8, 6, 0, 1, 8, 0, 6, 4, 0, 1}, mac, from4.AsSlice(), mac, to4.AsSlice())
	for _, c := range []struct {
		program func(int) asm.Instructions
		frame   []byte // from the EtherType on
		want    netip.Addr
	}{
		{ingressProgram, ip4, to4}, {ingressProgram, ip6, to6}, {ingressProgram, request, to4},
		{egressProgram, ip4, from4}, {egressProgram, ip6, from6}, {egressProgram, request, from4},
		{ingressProgram, append([]byte{0x81, 0, 0x20, 0}, ip4...), to4},
	} {
		got := lastKeyLookedUp(t, c.program(3), c.frame)
		if got != c.want.As16() {
			t.Errorf("frame %x: got the key %x, want %s", c.frame, got, c.want)
		}
	}
}

// lastKeyLookedUp interprets a program with an empty map, and with memory in this machine's byte order.
func lastKeyLookedUp(t *testing.T, program asm.Instructions, frame []byte) (last key) {
	labels, err := program.SymbolOffsets()
	if err != nil {
		t.Fatal(err)
	}
	// The memory begins with struct __sk_buff, and ends with the stack.
	native, memory, r := binary.NativeEndian, make([]byte, 1024), [...]int64{asm.RFP: 1024}
	native.PutUint32(memory[skbProtocol:], uint32(native.Uint16(frame)))
	for pc := 0; ; pc++ {
		in, jumps := program[pc], false
		op, dst, operand := in.OpCode, &r[in.Dst], in.Constant
		if op.Source() == asm.RegSource || op.Class() == asm.StXClass {
			operand = r[in.Src]
		}
		switch {
		case op.JumpOp() == asm.Exit:
			return last
		case in.IsLoadFromMap():
		case in.IsBuiltinCall() && operand == int64(asm.FnMapLookupElem):
			last, r[0] = key(memory[r[2]:]), 0
		case in.IsBuiltinCall() && operand == int64(asm.FnSkbLoadBytesRelative):
			copy(memory[r[3]:], frame[2+r[2]:][:r[4]])
			r[0] = 0
		case op == asm.LoadMemOp(asm.Byte):
			*dst = int64(memory[r[in.Src]+int64(in.Offset)])
		case op == asm.LoadMemOp(asm.Half):
			*dst = int64(native.Uint16(memory[r[in.Src]+int64(in.Offset):]))
		case op == asm.LoadMemOp(asm.Word):
			*dst = int64(native.Uint32(memory[r[in.Src]+int64(in.Offset):]))
		case op == asm.StoreMemOp(asm.Word), op == asm.StoreImmOp(asm.Word):
			native.PutUint32(memory[*dst+int64(in.Offset):], uint32(operand))
		case op.Endianness() == asm.BE && operand == 16:
			*dst = int64(native.Uint16(binary.BigEndian.AppendUint16(nil, uint16(*dst))))
		case op.Endianness() == asm.BE && operand == 32:
			*dst = int64(native.Uint32(binary.BigEndian.AppendUint32(nil, uint32(*dst))))
		case op.ALUOp() == asm.Mov:
			*dst = operand
		case op.ALUOp() == asm.Add:
			*dst += operand
		default:
			var known bool
			jumps, known = map[asm.JumpOp]bool{asm.Ja: true, asm.JEq: *dst == operand, asm.JNE: *dst != operand, asm.JLE: *dst <= operand}[op.JumpOp()]
			if !known {
				t.Fatalf("add the instruction %v to this interpreter", in)
			}
		}
		if jumps {
			pc = labels[in.Reference()] - 1
		}
	}
}
