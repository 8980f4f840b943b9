package config

// CookieKey is the setting with the secret that all nodes share. A reload does not apply it, because all nodes must change it together.
const CookieKey = "distributed_cookie"

// CookieSource tells an operator where the cookie is set.
func (c *Config) CookieSource() string {
	switch e := c.entries[CookieKey]; {
	case e == nil:
		return "not set"
	case e.readFrom != "":
		return e.readFrom
	default:
		return e.at.String()
	}
}

// AdoptCookie records that the node now uses the cookie of next, a file that was read again.
func (l *Live) AdoptCookie(next *Config) {
	adopt := func(c *Config) *Config {
		c = c.clone()
		delete(c.entries, CookieKey)
		if e := next.entries[CookieKey]; e != nil {
			c.entries[CookieKey] = e
		}
		return c
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.file = adopt(l.file)
	l.apply(adopt(l.cfg.Load()))
}
