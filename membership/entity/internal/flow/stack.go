package flow

// GrowStack gives a new goroutine a stack of at least 8 KiB. The runtime would otherwise double the stack deep in
// a chain of calls, where it must adjust every frame. That takes a tenth of the CPU time of a short job.
//
//go:noinline
func GrowStack() {
	var frame [4 << 10]byte
	keep(frame[:])
}

//go:noinline
func keep([]byte) {}
