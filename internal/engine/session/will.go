package session

import (
	"net/netip"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/engine/queue"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// A will is authorized again when it is due. By then the connection has ended, perhaps on another node, so only bans and ACL rules can
// be checked.

// newWillAuthor describes the client for a will that the plugins have allowed.
func (c *conn) newWillAuthor(topic string) *queue.WillAuthor {
	if c.listener.IsTrusted {
		return nil
	}
	chain := c.listener.Chain
	a := &queue.WillAuthor{User: c.user(), Plugins: chain.AuthzPlugins()}
	a.NeedsRule, _ = chain.HasWriteRule(a.Plugins, &c.client, topic) // without rules, another plugin has allowed the will
	return a
}

// reauthorizeWill reports whether a will may still be published, and logs a refusal. After an error the caller has to
// try again.
func (m *Manager) reauthorizeWill(id message.SessionID, w *queue.Will, topic string) (bool, error) {
	a := w.Author
	if a == nil {
		return true, nil
	}
	id.ClientID = w.Message.Publisher // the queue of a further connection has another name
	cause := m.checkBan(id, a.User.Name, netip.Addr{}).Cause
	client := &hook.Client{ID: id, Username: a.User.Name, HasUsername: a.User.Named}
	if cause == "" && m.cfg.Chain.IsPublishDenied(a.Plugins, client, topic) {
		cause = hook.DeniedCause
	}
	if cause == "" && a.NeedsRule {
		found, err := m.cfg.Chain.HasWriteRule(a.Plugins, client, topic)
		if err != nil {
			return false, err
		}
		if !found {
			cause = "no ACL rule allows publishing to the topic any more"
		}
	}
	if cause != "" {
		m.reportDeniedPublish(incident{event: publishDenied, id: id, user: a.User.Name, reason: "will: " + cause}, topic)
		m.traceDeniedWill(client, *w.Message, topic, cause)
	}
	return cause == "", nil
}
