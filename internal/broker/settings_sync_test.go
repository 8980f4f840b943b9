package broker

import (
	"context"
	"slices"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

// A setting that was set everywhere holds on members that come later and after
// restarts, until it is taken back everywhere.
func TestSetEverywhereReachesWhoComesLater(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const key, cookie = "max_inflight_messages", "distributed_cookie = a-cookie-of-some-length"
		ctx := t.Context()
		a := serveBroker(t, "nodename = a@127.0.0.1", cookie)
		b := serveBroker(t, "nodename = b@127.0.0.1", cookie)
		settings := func(n *Broker) pb.SettingServiceClient { return pb.NewSettingServiceClient(adminConn(t, n)) }
		set := func(n *Broker, value string) {
			t.Helper()
			if _, err := settings(n).SetSettings(ctx, &pb.SetSettingsRequest{All: true, Changes: []*pb.SettingChange{{Key: key, Value: value}}}); err != nil {
				t.Fatal(err)
			}
		}
		set(a, "7")
		set(b, "8")
		joined, err := b.members.Joiner.Join(ctx, "a@"+a.address, func(pb.JoinPhase, string) {})
		if err != nil {
			t.Fatal(err)
		}
		if dropped := joined.GetDropped(); len(dropped) != 1 || dropped[0] != "setting "+key {
			t.Errorf("dropped %q", dropped)
		}
		holds := func(n *Broker, value string) func() bool {
			return func() bool { return n.live.Config().String(key) == value && n.settings.load().MaxInflight == 7 }
		}
		poll.Until(t, "the cluster's value on the member that joined", holds(b, "7"))

		if _, err := settings(b).SetSettings(ctx, &pb.SetSettingsRequest{Changes: []*pb.SettingChange{{Key: key, Value: "9"}}}); err != nil {
			t.Fatal(err)
		}
		if err := a.meta.ChangeSettings(ctx, map[string]string{"max_client_id_size": "30"}, nil); err != nil {
			t.Fatal(err)
		}
		poll.Until(t, "another setting", func() bool { return b.live.Config().Int("max_client_id_size") == 30 })
		if got := b.live.Config().Int(key); got != 9 {
			t.Errorf("a change of another setting made %d of what was set on this member alone", got)
		}
		if _, err := settings(a).ResetSettings(ctx, &pb.ResetSettingsRequest{All: true, Global: true}); err != nil {
			t.Fatal(err)
		}
		if got := a.live.Config().Overrides(); len(got) != 0 {
			t.Errorf("after a reset: %v", got)
		}
		poll.Until(t, "only what was set on the other member alone is left there", func() bool {
			return slices.Equal(b.live.Config().Overrides(), []config.Override{{Key: key, Value: "9"}})
		})
	})
}

func TestSetEverywhereSurvivesARestart(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		dir := t.TempDir()
		run := func(fn func(*Broker)) {
			b := testBroker(t, dir)
			ctx, cancel := context.WithCancel(t.Context())
			done := make(chan error, 1)
			go func() {
				done <- b.Run(ctx, func(string) {
					fn(b)
					cancel()
				})
			}()
			if err := <-done; err != nil {
				t.Error(err)
			}
		}
		run(func(b *Broker) {
			req := &pb.SetSettingsRequest{All: true, Changes: []*pb.SettingChange{{Key: "max_inflight_messages", Value: "7"}}}
			if _, err := pb.NewSettingServiceClient(adminConn(t, b)).SetSettings(t.Context(), req); err != nil {
				t.Error(err)
			}
		})
		run(func(b *Broker) {
			if got := b.settings.load().MaxInflight; got != 7 {
				t.Errorf("%d at the first connection after a restart", got)
			}
		})
	})
}

// A value that was set on every member cannot be removed on one member, and applies again when
// another value on top of it is removed.
func TestResetOfOneMemberKeepsTheClusters(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := serveBroker(t, "allow_anonymous = on")
		s := pb.NewSettingServiceClient(adminConn(t, b))
		const key = "max_client_id_size"
		set := func(value string, all bool) {
			t.Helper()
			if _, err := s.SetSettings(t.Context(), &pb.SetSettingsRequest{All: all, Changes: []*pb.SettingChange{{Key: key, Value: value}}}); err != nil {
				t.Fatal(err)
			}
		}
		set("60", true)
		set("70", false)
		for _, tc := range []struct {
			all  bool
			want string
		}{{false, "60"}, {false, "60"}, {true, "100"}} {
			if _, err := s.ResetSettings(t.Context(), &pb.ResetSettingsRequest{All: tc.all}); err != nil {
				t.Fatal(err)
			}
			if got := b.live.Config().String(key); got != tc.want {
				t.Errorf("all=%t: %s, not %s", tc.all, got, tc.want)
			}
		}
		if left := b.meta.View().Settings(); len(left) != 0 {
			t.Errorf("the cluster keeps %v", left)
		}
	})
}

// adminConn talks to a broker as mqadmin on its host does.
func adminConn(t *testing.T, b *Broker) grpc.ClientConnInterface {
	t.Helper()
	if isVirtual(t) { // a connection in memory does not say which user has made it
		return b.ConnectAdmin(admin.Identity{Name: "uid 0", Role: pb.Role_ROLE_ADMIN, IsOnSocket: true})
	}
	conn, err := grpc.NewClient("unix:"+b.cfg.String("admin.socket"), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}
