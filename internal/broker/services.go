package broker

// openServices creates the parts that work on top of the engine and the cluster. Each of them gets only parts that exist already.
func (b *Broker) openServices() error {
	b.secrets.listeners, b.secrets.sessions, b.secrets.port = b.listeners, b.sessions, b.port
	b.reloader = reloader{live: b.live, log: b.log, reread: b.reread, name: b.name, audit: b.audit, plugins: b.plugins, secrets: b.secrets}
	b.cookies = &cookieSource{live: b.live, sys: b.sys, reloader: b.reloader}
	return nil
}
