// Package session turns a connection into an authenticated, encrypted session between
// two named nodes, and limits the resources that unauthenticated clients can use.
//
// [Secrets] holds a node's credentials: the cookie that it dials with and those that
// it accepts. [Initiate] and [Respond] run the two sides of the handshake,
// Noise_NNpsk0_25519_AESGCM_SHA256, optionally inside TLS 1.3. The resulting [Session]
// encrypts a byte stream into records, and decrypts the peer's records. A [Gate]
// accepts connections and applies admission control to their handshakes.
//
// These guarantees hold for any input:
//
//   - No payload is decoded, and no memory is allocated for a length that the peer
//     declares, before the peer is authenticated.
//   - A responder returns no session before it has verified the initiator's first
//     record, so a replayed handshake has no effect.
//   - A record that is altered, missing, repeated or out of order ends the session,
//     without a message to the peer.
//   - A connection that ends without a close record is a failure, never a graceful
//     close.
//
// Secrets is safe for concurrent use. A Session has one writer and one reader at a
// time, and any goroutine may call Close. No secret appears in an error, a warning or
// a log record. The package uses only deadlines, contexts and timers for timing, so it
// can run in a testing/synctest bubble.
//
// Errors have no package prefix, because users receive them through package transport,
// which adds its own.
//
// See docs/concepts/security.md for the threat model.
package session
