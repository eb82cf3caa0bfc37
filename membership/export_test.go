package membership

// SetBodyMax sets the maximum size of a gossip message to n bytes. Longer messages that
// cannot be split are sent as streams. It returns a function that restores the limit.
func SetBodyMax(n int) (undo func()) {
	was := bodyMax
	bodyMax = n
	return func() { bodyMax = was }
}

// Waiting returns the number of work items that are queued for the gossip server.
func (c *Cluster) Waiting() int {
	c.inbox.mu.Lock()
	defer c.inbox.mu.Unlock()
	return len(c.inbox.work)
}

// The server and the event that receive gossip messages.
const (
	GossipName  = gossipName
	GossipEvent = saidEvent
)
