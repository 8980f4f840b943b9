package session

import "time"

// OnData implements netio.Handler. A panic ends the connection.
func (c *conn) OnData(b []byte, n int) (size int, open bool) {
	c.m.count.bytesReceived.Add(n)
	c.bytesReceived.Add(uint64(n))
	c.busy.Store(true)
	c.m.runGuarded(c, func() { size, open = c.handlePackets(b) })
	if size > 0 {
		c.releasePartial()
	} else if open {
		open = c.chargePartial(b)
	}
	c.busy.Store(false)
	return size, open
}

// OnIdle implements netio.Handler.
func (c *conn) OnIdle() {
	if c.attachment != nil {
		c.attachment.Trim()
	}
}

// OnEnd implements netio.Handler.
func (c *conn) OnEnd(err error) {
	c.m.runGuarded(c, func() {
		if err != nil {
			c.awaitDeferred(readerEnded)                              // packets received before the error still take effect
			if c.will != nil && !c.closed.Load() && !c.renewTrust() { // the end of a connection can arrive late too
				c.verifyOwner()
			}
			c.onReadError(err)
		}
	})
	c.releasePartial()
	c.m.runGuarded(c, c.finish)
	c.m.removeConn(c)
}

// connectTimeout returns the time that the client has for CONNECT. From that of a silent connection it
// subtracts the time for which the operating system has withheld it. At least half of the timeout
// remains, because the connection may not have been withheld.
func (c *conn) connectTimeout() time.Duration {
	d := c.settings.ConnectTimeout
	if c.in.IsSilent() && c.listener.Peer.IsValid() {
		return max(d-c.m.cfg.AcceptDelay, d/2)
	}
	return d
}

// connTask is a function that runs beside the reader of c. finish waits for it.
type connTask struct {
	c  *conn
	fn func()
}

// Run implements netio.Task.
func (e *connTask) Run() {
	defer e.c.wg.Done()
	e.c.m.runGuarded(e.c, e.fn)
}

// spawn runs fn in another goroutine. finish waits for fn, and a panic in fn closes only this
// connection.
func (c *conn) spawn(fn func()) {
	c.wg.Add(1)
	c.m.group.Go(&connTask{c, fn})
}
