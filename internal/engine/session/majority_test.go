package session

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
)

func TestRequireMajorityOverridesPlugins(t *testing.T) {
	rights, plain := &hook.RegisterModifiers{AllowRegister: new(true), AllowPublish: new(true)}, &Settings{}
	earlierClient := plain.withModifiers(rights)
	for now, want := range map[*Settings]bool{plain: true, plain.RequireMajority(): false} {
		m := &Manager{cfg: Config{Settings: func() *Settings { return now }}}
		if registers, publishes := now.withModifiers(rights).AllowRegister, m.mayPublishAlone(earlierClient); registers != want || publishes != want {
			t.Errorf("without a majority, a client may register: %v, and publish: %v; want %v", registers, publishes, want)
		}
	}
}
