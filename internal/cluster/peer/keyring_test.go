package peer

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/mqadmin/mqadmin/internal/test/kit/certtest"
)

func TestSecretChangesWithoutCuttingLinks(t *testing.T) {
	next := NewSecret("the next cookie of some length")
	next.key()
	bubble(t, func(t *testing.T) {
		f := newFabric()
		withInbox := func(c *testConfig) { c.Receiver = newInbox() }
		one, two := startPort(t, f, 1, withInbox), startPort(t, f, 2, withInbox)
		outsider := startPort(t, f, 3, nil) // knows only the previous cookie
		for _, p := range []*Port{one, two} {
			p.SetMembers([]Member{member(1), member(2)})
		}
		pass(time.Second)
		links := one.ListSessions()
		kept, err := outsider.dialNode(t.Context(), KindGRPC, nodeAddr(1), 0, true)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := one.GRPC().Accept(); err != nil {
			t.Fatal(err)
		}

		for i, step := range []func(){
			func() { one.AcceptSecret(next) }, func() { two.AcceptSecret(next) },
			func() { one.UseSecret(next) }, func() { two.UseSecret(next) },
			func() { one.RetireSecrets(two.ListSessions()) }, func() { two.RetireSecrets(one.ListSessions()) },
		} {
			step()
			_, there := one.Greet(t.Context(), nodeAddr(2))
			_, back := two.Greet(t.Context(), nodeAddr(1))
			if there != nil || back != nil {
				t.Fatalf("after step %d: %v, %v", i, there, back)
			}
		}

		if _, err := kept.Read(make([]byte, 1)); !isHangUp(err) {
			t.Errorf("reading from the outsider's connection: %v", err)
		}
		if _, err := outsider.Greet(t.Context(), nodeAddr(1)); !errors.Is(err, ErrCookie) {
			t.Errorf("a handshake with the previous cookie: %v", err)
		}
		pass(10 * time.Second)
		if now := one.ListSessions(); len(links) != 2 || !slices.Contains(now, links[0]) || !slices.Contains(now, links[1]) {
			t.Errorf("the links were %x, and are now %x", links, now)
		}
		if !one.AcceptsOnly(next) || !two.AcceptsOnly(next) {
			t.Error("another secret is still accepted")
		}
	})
}

func TestTryCertificates(t *testing.T) {
	ours, theirs := certtest.NewCA(), certtest.NewCA()
	_, address := tcpPort(t, 2, func(c *testConfig) { c.TLS = nodeTLS(ours) })
	one, _ := tcpPort(t, 1, func(c *testConfig) { c.TLS = nodeTLS(ours) })
	one.AllowCalls(Member{ID: 2, Address: address})
	foreign := &TLS{Certificate: nodeTLS(theirs).Certificate, CA: ours.Pool}
	for name, tt := range map[string]struct {
		certs *TLS
		want  error
	}{
		"renewed": {nodeTLS(ours), nil}, "none": {nil, ErrCertificate}, "other CA": {nodeTLS(theirs), ErrCertificate}, "foreign": {foreign, ErrCertificate},
	} {
		if err := one.TryCertificates(t.Context(), 2, tt.certs); !errors.Is(err, tt.want) {
			t.Errorf("%s: got %v, want %v", name, err, tt.want)
		}
	}
	if good, bad := nodeTLS(ours).CheckOwn(), foreign.CheckOwn(); good != nil || !errors.Is(bad, ErrCertificate) {
		t.Errorf("CheckOwn: %v and %v", good, bad)
	}
}
