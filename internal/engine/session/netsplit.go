package session

// netsplitRights has the netsplit settings that a plugin has chosen for one client. Where a field is nil, the client follows the
// node's current setting, not that of its CONNECT: the other nodes take over from a silent node at once if it says that it does
// not serve alone, so no older connection may continue there.
type netsplitRights struct{ publish, subscribe, unsubscribe *bool }

func (m *Manager) mayPublishAlone(s *Settings) bool {
	now := m.cfg.Settings()
	return now.allowsAlone(s.ownRights.publish, now.AllowPublish)
}

func (c *conn) mayPublishAlone() bool { return c.m.mayPublishAlone(c.settings) }

func (c *conn) maySubscribeAlone() bool {
	now := c.m.cfg.Settings()
	return now.allowsAlone(c.settings.ownRights.subscribe, now.AllowSubscribe)
}

func (c *conn) mayUnsubscribeAlone() bool {
	now := c.m.cfg.Settings()
	return now.allowsAlone(c.settings.ownRights.unsubscribe, now.AllowUnsubscribe)
}

// RequireMajority returns a copy of the settings that permits nothing without a majority, even if a plugin does.
func (s *Settings) RequireMajority() *Settings {
	strict := *s
	strict.AllowRegister, strict.AllowPublish = false, false
	strict.AllowSubscribe, strict.AllowUnsubscribe = false, false
	strict.needsMajority = true
	return &strict
}

// allowsAlone chooses between the right that a plugin has given to a client, which may be nil, and the setting of the node.
func (s *Settings) allowsAlone(own *bool, ofNode bool) bool {
	if own != nil && !s.needsMajority {
		return *own
	}
	return ofNode
}
