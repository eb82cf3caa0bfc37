//go:build !purego

#include "go_asm.h"
#include "textflag.h"

DATA lanes<>+0(SB)/8, $0x0706050403020100
GLOBL lanes<>(SB), RODATA|NOPTR, $8

// DRAW draws for the eight seeds at SI, whose indexes are in Z5, and keeps the
// least result of each lane in Z6.
#define DRAW \
	VPXORQ  (SI), Z0, Z7 \
	VPMULLQ Z1, Z7, Z7   \
	VPSRLQ  $27, Z7, Z8  \
	VPXORQ  Z8, Z7, Z7   \
	VPMULLQ Z2, Z7, Z7   \
	VPSRLQ  $31, Z7, Z8  \
	VPXORQ  Z8, Z7, Z7   \
	VPANDQ  Z3, Z7, Z7   \
	VPORQ   Z5, Z7, Z7   \
	VPMINUQ Z7, Z6, Z6

// func leastDrawAVX512(seeds []uint64, hash uint64) uint64
// Requires: AVX, AVX512F, AVX512DQ
TEXT ·leastDrawAVX512(SB), NOSPLIT, $0-40
	MOVQ         seeds_base+0(FP), BX
	MOVQ         seeds_len+8(FP), CX
	MOVQ         hash+24(FP), AX
	VPBROADCASTQ AX, Z0
	MOVQ         $0xbf58476d1ce4e5b9, AX
	VPBROADCASTQ AX, Z1
	MOVQ         $0x94d049bb133111eb, AX
	VPBROADCASTQ AX, Z2
	MOVQ         $~const_slotMask, AX
	VPBROADCASTQ AX, Z3
	MOVQ         $8, AX
	VPBROADCASTQ AX, Z4
	MOVQ         $-1, AX
	VPBROADCASTQ AX, Z6
	VPMOVZXBQ    lanes<>(SB), Z9

	// Start with the last eight seeds. They may overlap the final round of the
	// loop, which is harmless: a repeated draw does not change the minimum.
	SUBQ         $8, CX
	LEAQ         (BX)(CX*8), SI
	VPBROADCASTQ CX, Z5
	VPADDQ       Z9, Z5, Z5
	DRAW
	TESTQ        CX, CX
	JEQ          reduce
	MOVQ         BX, SI
	VMOVDQA64    Z9, Z5

loop:
	DRAW
	VPADDQ Z4, Z5, Z5
	ADDQ   $64, SI
	SUBQ   $8, CX
	JGT    loop

reduce:
	VALIGNQ $4, Z6, Z6, Z7
	VPMINUQ Z7, Z6, Z6
	VALIGNQ $2, Z6, Z6, Z7
	VPMINUQ Z7, Z6, Z6
	VALIGNQ $1, Z6, Z6, Z7
	VPMINUQ Z7, Z6, Z6
	VMOVQ   X6, ret+32(FP)
	VZEROUPPER
	RET
