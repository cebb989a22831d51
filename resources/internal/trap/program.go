package trap

import (
	"fmt"
	"runtime"

	"github.com/cilium/ebpf/asm"
	"golang.org/x/sys/unix"
)

// firstArgumentOffsets holds the position of a function's first argument among the registers that a uprobe's program receives.
var firstArgumentOffsets = map[string]int16{
	"amd64":   14 * 8, // di
	"arm64":   0,      // regs[0]
	"ppc64le": 3 * 8,  // gpr[3]
	"s390x":   5 * 8,  // gprs[2], after args and psw
}

// The variables on the program's stack: a struct bpf_pidns_info, and its second field.
const stackIDs, stackPID = -8, -4

// program returns the instructions of a trap. A uprobe fires in every process that runs the executable. Only those that the server has
// forked have the constant at the given address, unless the executable is not position-independent, so the cgroup must match too.
func program(s Server, argument uint64, untilFD, eventsFD int) (asm.Instructions, error) {
	offset, ok := firstArgumentOffsets[runtime.GOARCH]
	if !ok {
		return nil, fmt.Errorf("picket has no uprobe for %s", runtime.GOARCH)
	}
	code := asm.Instructions{
		asm.LoadMem(asm.R1, asm.R1, offset, asm.DWord),
		asm.LoadImm(asm.R2, int64(argument), asm.DWord),
		asm.JNE.Reg(asm.R1, asm.R2, "done"),
	}
	if s.cgroup != 0 {
		code = append(code,
			asm.FnGetCurrentCgroupId.Call(),
			asm.LoadImm(asm.R2, int64(s.cgroup), asm.DWord),
			asm.JNE.Reg(asm.R0, asm.R2, "done"),
		)
	}
	return append(code,
		asm.FnKtimeGetBootNs.Call(),
		asm.LoadMapValue(asm.R1, untilFD, 0),
		asm.LoadMem(asm.R1, asm.R1, 0, asm.DWord),
		asm.JGE.Reg(asm.R0, asm.R1, "done"),

		// This fails for a process in another PID namespace.
		asm.LoadImm(asm.R1, int64(s.namespaceDevice), asm.DWord),
		asm.LoadImm(asm.R2, int64(s.namespace), asm.DWord),
		asm.Mov.Reg(asm.R3, asm.RFP), asm.Add.Imm(asm.R3, stackIDs),
		asm.Mov.Imm(asm.R4, -stackIDs),
		asm.FnGetNsCurrentPidTgid.Call(),
		asm.JNE.Imm(asm.R0, 0, "done"),

		asm.Mov.Imm(asm.R1, int32(unix.SIGSTOP)),
		asm.FnSendSignal.Call(),

		asm.LoadMapPtr(asm.R1, eventsFD),
		asm.Mov.Reg(asm.R2, asm.RFP), asm.Add.Imm(asm.R2, stackPID),
		asm.Mov.Imm(asm.R3, -stackPID),
		asm.Mov.Imm(asm.R4, 0),
		asm.FnRingbufOutput.Call(),

		asm.Mov.Imm(asm.R0, 0).WithSymbol("done"), asm.Return(),
	), nil
}
