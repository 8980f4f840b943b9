package hook

// RuleSource is implemented by plugins whose rules depend only on the names of a client. Unlike other plugins, they
// can decide after the connection has ended, and on another node.
type RuleSource interface {
	// HasWriteRule reports whether a rule lets the client publish to the topic. The error is ErrUndecided if the
	// plugin does not have its rules yet.
	HasWriteRule(c *Client, topic string) (bool, error)
}

// AuthzPlugins returns the names with which the chain was created; see Registry.Chain.
func (c *Chain) AuthzPlugins() []string {
	if c == nil {
		return nil
	}
	return c.authz
}

// SubscribesByRules reports whether RuleSources alone decide about subscriptions, so that the chain needs no connection for that.
func (c *Chain) SubscribesByRules() bool {
	t := c.load()
	if t == nil || t.interests.Topics != AsksPlugins {
		return false
	}
	for _, s := range t.authOnSubscribe {
		if _, ok := s.call.(RuleSource); !ok {
			return false
		}
	}
	return len(t.authOnSubscribe) > 0
}

// HasWriteRule asks each RuleSource among the named plugins of the chain's Registry, or among all without names.
func (c *Chain) HasWriteRule(plugins []string, client *Client, topic string) (_ bool, undecided error) {
	if c == nil {
		return false, nil
	}
	c.registry.mu.Lock()
	chosen := c.registry.chosen(plugins)
	c.registry.mu.Unlock()
	for _, p := range chosen {
		source, ok := p.value.(RuleSource)
		if !ok {
			continue
		}
		if found, err := source.HasWriteRule(client, topic); found {
			return true, nil
		} else if err != nil {
			undecided = err
		}
	}
	return false, undecided
}
