package session

// netsplitRights has the netsplit settings that a plugin has chosen for one client. Where a field is nil, the client follows the
// node's current setting, not that of its CONNECT: the other nodes take over from a silent node at once if it says that it does
// not serve alone, so no older connection may continue there.
type netsplitRights struct{ publish, subscribe, unsubscribe *bool }

func (m *Manager) mayPublishAlone(s *Settings) bool {
	return chooseFlag(s.ownRights.publish, m.cfg.Settings().AllowPublish)
}

func (c *conn) mayPublishAlone() bool { return c.m.mayPublishAlone(c.settings) }

func (c *conn) maySubscribeAlone() bool {
	return chooseFlag(c.settings.ownRights.subscribe, c.m.cfg.Settings().AllowSubscribe)
}

func (c *conn) mayUnsubscribeAlone() bool {
	return chooseFlag(c.settings.ownRights.unsubscribe, c.m.cfg.Settings().AllowUnsubscribe)
}

func chooseFlag(own *bool, ofNode bool) bool {
	if own != nil {
		return *own
	}
	return ofNode
}
