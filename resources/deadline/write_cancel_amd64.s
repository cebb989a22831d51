#include "textflag.h"

// The kernel passes a siginfo_t in SI. Its si_code is at offset 8, and its si_value is at offset 24.
TEXT cancel<>(SB), NOSPLIT|NOFRAME, $0
	CMPL 8(SI), $-2 // SI_TIMER
	JNE  done
	MOVQ 24(SI), AX
	MOVQ 0(AX), CX  // cancellation.word
	MOVQ 8(AX), DX  // cancellation.value
	MOVQ DX, (CX)

done:
	RET

TEXT sigreturn<>(SB), NOSPLIT|NOFRAME, $0
	MOVQ $15, AX // rt_sigreturn
	SYSCALL
	INT  $3

GLOBL ·cancelHandler(SB), RODATA, $8
DATA ·cancelHandler(SB)/8, $cancel<>(SB)
GLOBL ·signalReturn(SB), RODATA, $8
DATA ·signalReturn(SB)/8, $sigreturn<>(SB)
