//go:build !amd64 || purego

package hashring

const hasAVX512 = false

func leastDraw(seeds []uint64, hash uint64) uint64 { return leastDrawGo(seeds, hash) }
