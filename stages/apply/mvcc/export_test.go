package mvcc

// Sent returns the number of keys that the chunks so far held.
func (c *Cursor) Sent() int64 { return c.sent }
