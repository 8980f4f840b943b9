package broker

import (
	"context"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
)

// localOnly allows publish and subscribe on a broker without a configuration file whose listeners
// are all on loopback, so that a first trial needs no ACL. Stored users need rules there too.
type localOnly struct{ clients fileClients }

const localOnlyName = "local_only"

// Prompt implements hook.Prompt: these hooks never block.
func (localOnly) Prompt() {}

// AuthOnPublish allows every topic.
func (l localOnly) AuthOnPublish(_ context.Context, p *hook.Publish) (*hook.PublishModifiers, hook.Result) {
	return nil, l.decide(&p.Client)
}

// AuthOnSubscribe allows every filter.
func (l localOnly) AuthOnSubscribe(_ context.Context, s *hook.Subscribe) (*hook.SubscribeModifiers, hook.Result) {
	return nil, l.decide(&s.Client)
}

func (l localOnly) decide(c *hook.Client) hook.Result {
	if l.clients.StoresUser(c) {
		return hook.Pass().Because("a stored user needs an ACL rule for the topic")
	}
	return hook.Allow()
}
