package cli

import (
	"unsafe"

	"golang.org/x/sys/windows"
)

// A pipeInfo is a FILE_PIPE_LOCAL_INFORMATION.
type pipeInfo struct {
	_     [8]uint32
	state uint32
	_     uint32
}

const (
	pipeInfoClass = 24 // FilePipeLocalInformation
	pipeClosing   = 4  // FILE_PIPE_CLOSING_STATE
)

// unread reports whether the other end of a pipe is closed. The query fails for other files.
func unread(fd uintptr) bool {
	var status windows.IO_STATUS_BLOCK
	var info pipeInfo
	err := windows.NtQueryInformationFile(windows.Handle(fd), &status, (*byte)(unsafe.Pointer(&info)), uint32(unsafe.Sizeof(info)), pipeInfoClass)
	return err == nil && info.state == pipeClosing
}
