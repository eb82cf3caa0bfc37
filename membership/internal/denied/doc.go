// Package denied explains why the operating system has denied access to a file.
//
// In a container, the process's user often differs from the owner of a mounted file, and the image
// has no shell with which to find that out.
//
// The modules membership and cmd/clusterluck each have a copy, because a library may not import another
// module's internal packages. A test of internal/tidy keeps the two identical.
package denied
