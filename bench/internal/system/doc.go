// Package system adapts messaging systems to one interface, so that the same harness can benchmark them all.
//
// A [System] serves in one process and is dialed from another. A call echoes its request, and a cast goes to a [Sink], which
// counts it. Each adapter follows its system's documentation, with default settings: Nagle's algorithm is off, and a pair has one
// connection unless the system requires a pool. A System's Note records the choices that the adapter made.
//
// clusterluck always encrypts. Each alternative that can encrypt is listed twice, with TLS 1.3 and without, and the unencrypted
// one is excluded from the goals between processes. The server generates the certificate, and passes it to the client as part of
// its address.
package system
