//go:build !purego

package hashring

import "golang.org/x/sys/cpu"

// hasAVX512 reports whether the CPU and the operating system support every extension
// that leastDrawAVX512 uses.
var hasAVX512 = cpu.X86.HasAVX && cpu.X86.HasAVX512F && cpu.X86.HasAVX512DQ

// leastDraw returns the result of [leastDrawGo], using AVX-512 if it is available and
// the seeds fill a vector.
func leastDraw(seeds []uint64, hash uint64) uint64 {
	if hasAVX512 && len(seeds) >= 8 {
		return leastDrawAVX512(seeds, hash)
	}
	return leastDrawGo(seeds, hash)
}

// leastDrawAVX512 is [leastDrawGo] for at least eight seeds.
//
//go:noescape
func leastDrawAVX512(seeds []uint64, hash uint64) uint64
