package session

import (
	"sync/atomic"
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
)

// The settings of a connection are those of its CONNECT, with the changes of plugins.
func TestConnectionFollowsNetsplitSettings(t *testing.T) {
	var current atomic.Pointer[Settings]
	m := &Manager{cfg: Config{Settings: current.Load}}
	for _, atConnect := range []bool{false, true} {
		former := &Settings{AllowPublish: atConnect, AllowSubscribe: atConnect, AllowUnsubscribe: atConnect}
		current.Store(&Settings{AllowPublish: !atConnect, AllowSubscribe: !atConnect, AllowUnsubscribe: !atConnect})
		own := &hook.RegisterModifiers{AllowPublish: &atConnect, AllowSubscribe: &atConnect, AllowUnsubscribe: &atConnect}
		for modifiers, want := range map[*hook.RegisterModifiers]bool{nil: !atConnect, {}: !atConnect, own: atConnect} {
			c := &conn{m: m, settings: former.withModifiers(modifiers)}
			if got := [3]bool{c.mayPublishAlone(), c.maySubscribeAlone(), c.mayUnsubscribeAlone()}; got != [3]bool{want, want, want} {
				t.Errorf("%v at CONNECT, modifiers %+v: %v", atConnect, modifiers, got)
			}
		}
	}
}
