package broker

// openServices creates the parts that work on top of the engine and the cluster. Each of them gets only parts that exist already.
func (b *Broker) openServices() error {
	b.secrets.listeners, b.secrets.sessions, b.secrets.port = b.listeners, b.sessions, b.port
	b.reloader = reloader{live: b.live, log: b.log, reread: b.reread, name: b.name, audit: b.audit, plugins: b.plugins, secrets: b.secrets}
	b.cookies = &cookieSource{live: b.live, sys: b.sys, reloader: b.reloader}
	b.local = &localDialer{cfg: b.cfg, log: b.log, name: b.name, meta: b.meta, sessions: b.sessions, cluster: b.cluster, cordon: b.cordon}
	b.workers.Dial, b.workers.CheckReady = b.local.dial, b.local.checkReady
	b.inline = &Inline{
		cfg: b.cfg, metrics: b.metrics, name: b.name, router: b.router, sessions: b.sessions, cluster: b.cluster, local: b.local, queues: b.queues,
		losses: b.losses,
	}
	b.diskGuard = &diskGuard{
		cfg: b.cfg, log: b.log, disk: b.disk, metrics: b.metrics, id: b.id, port: b.port, meta: b.meta, sessions: b.sessions, cluster: b.cluster,
		settings: b.settings,
	}
	b.verifier = &fileVerifier{cfg: b.cfg, log: b.log, metrics: b.metrics, name: b.name, store: b.store, meta: b.meta, holder: b.holder, runState: b.runState}
	level := levelWait{id: b.id, port: b.port, meta: b.meta}
	b.health = &nodeHealth{
		cfg: b.cfg, disk: b.disk, budget: b.budget, users: b.users, name: b.name, store: b.store, meta: b.meta, router: b.router, cluster: b.cluster,
		members: b.members, replica: b.replica, listeners: b.listeners, runState: b.runState, settings: b.settings, reach: b.reach, cordon: b.cordon,
		listenerSet: b.listenerSet, level: level,
	}
	onServing := func() error {
		if b.extension == nil {
			return nil
		}
		return b.extension.OnServing(b)
	}
	b.startup = &startup{
		cfg: b.cfg, log: b.log, waiting: b.waiting, id: b.id, name: b.name, meta: b.meta, router: b.router, cluster: b.cluster, members: b.members,
		replica: b.replica, listeners: b.listeners, started: b.started, runState: b.runState, plugins: b.plugins, listenerSet: b.listenerSet,
		health: b.health, hasClusterPort: len(b.clusterPorts) > 0, onServing: onServing,
	}
	b.consoleLinks = consoleLinks{cfg: b.cfg, console: b.console, name: b.name, listeners: b.listeners}
	return nil
}
