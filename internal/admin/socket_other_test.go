//go:build !windows

package admin

import (
	"errors"
	"net"
	"path/filepath"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

func TestUnixSocketIdentifiesTheOwner(t *testing.T) {
	s := newServer(t, &fake{})
	path := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	creds, err := SocketTransport("")
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- s.Serve(l, creds) }()
	conn, err := grpc.NewClient("unix:"+path, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := pb.NewNodeServiceClient(conn).PingNode(t.Context(), &pb.PingNodeRequest{}); err != nil {
		t.Error(err)
	}
	conn.Close()
	s.Shutdown(t.Context())
	if err := <-done; err != nil {
		t.Error(err)
	}
	if err := s.Serve(l, creds); !errors.Is(err, ErrClosed) {
		t.Errorf("Serve after Shutdown: %v", err)
	}
}

func TestUnixIdentity(t *testing.T) {
	for _, tc := range []struct {
		uid, group int
		gids       []int
		want       pb.Role
	}{
		{uid: 0, group: -1, want: pb.Role_ROLE_ADMIN},
		{uid: 4711, group: -1, want: pb.Role_ROLE_ADMIN},
		{uid: 4712, group: -1, gids: []int{0}, want: pb.Role_ROLE_UNSPECIFIED},
		{uid: 4712, group: 99, gids: []int{99}, want: pb.Role_ROLE_ADMIN},
		{uid: 4712, group: 99, gids: []int{98}, want: pb.Role_ROLE_UNSPECIFIED},
	} {
		if got := unixIdentity(tc.uid, tc.gids, 4711, tc.group).Role; got != tc.want {
			t.Errorf("uid %d, group %d of %v: %s, want %s", tc.uid, tc.group, tc.gids, got, tc.want)
		}
	}
	if _, err := SocketTransport("no-such-group-4711"); err == nil {
		t.Error("an unknown group was accepted")
	}
}
