package entity

// DrainsKept returns the number of nodes whose last drain the host remembers.
func (h *Host) DrainsKept() int { return h.table.DrainsKept() }

// MessagesInMemory returns the number of messages that a crash of the host would lose.
func (h *Host) MessagesInMemory() int { return h.forwarder.Undelivered() }

// Queued reports whether the transaction is that of a message or an alarm.
func (tx *Tx[S]) Queued() bool { return tx.t.delivery != nil }

// FromMemory reports whether the transaction is that of a message that was sent in memory mode.
func (tx *Tx[S]) FromMemory() bool { return tx.Queued() && tx.t.client != 0 }

// Receipt returns the numbers under which the key's metadata records a call or a message from memory.
func (tx *Tx[S]) Receipt() (client, seq uint64) { return tx.t.client, tx.t.seq }
