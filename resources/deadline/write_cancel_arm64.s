#include "textflag.h"

// The kernel passes a siginfo_t in R1. Its si_code is at offset 8, and its si_value is at offset 24.
TEXT cancel<>(SB), NOSPLIT|NOFRAME, $0
	MOVW 8(R1), R2
	CMNW $2, R2 // SI_TIMER
	BNE  done
	MOVD 24(R1), R2
	MOVD 0(R2), R3  // cancellation.word
	MOVD 8(R2), R4  // cancellation.value
	MOVD R4, (R3)

done:
	RET

GLOBL ·cancelHandler(SB), RODATA, $8
DATA ·cancelHandler(SB)/8, $cancel<>(SB)
