package authfile

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
	"github.com/mqadmin/mqadmin/internal/observe/metrics"
)

// slowUsers is a plugin whose users all have slow hashes of the password "right".
func slowUsers(t testing.TB, names ...string) *Passwd {
	t.Helper()
	h, err := newHash([]byte("right"), HashOptions{Iterations: 1000})
	if err != nil {
		t.Fatal(err)
	}
	m := &memory{}
	for _, n := range names {
		m.data += n + ":" + h + "\n"
	}
	return NewPasswd(FileOptions{ReadFile: m.read, Metrics: metrics.New()})
}

func from(address, user, password string) *hook.Register {
	r := register(user, password)
	r.Client.Connection = &hook.Connection{Peer: netip.AddrPortFrom(netip.MustParseAddr(address), 1)}
	return r
}

// ask runs AuthOnRegister beside the test; the result comes when it is decided.
func ask(ctx context.Context, p *Passwd, r *hook.Register) <-chan hook.Result {
	out := make(chan hook.Result, 1)
	go func() {
		_, res := p.AuthOnRegister(ctx, r)
		out <- res
	}()
	return out
}

// While one address floods a user with wrong passwords, another one has the next turn, and
// no hash is made for clients that have gone.
func TestLoginFlood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := slowUsers(t, "known", "victim")
		p.Limit(Limits{PerAddress: 40, PerUser: 30})
		var busy []func()
		for p.turns.free > 0 { // every hash that may be made at once is
			done, err := p.turns.take(t.Context(), netip.Addr{}, "")
			if err != nil {
				t.Fatal(err)
			}
			busy = append(busy, done)
		}
		var flood []<-chan hook.Result
		for i := range 50 {
			r := from("192.0.2.1", "known", fmt.Sprint("wrong", i))
			r.Gone = func() bool { return i%2 == 0 }
			flood = append(flood, ask(t.Context(), p, r))
			synctest.Wait()
		}
		if n := p.busy.Value(); n != 20 {
			t.Errorf("%d were refused at once, want those above 30", n)
		}
		if res := <-flood[49]; res.Reason != packet.ServerBusy {
			t.Errorf("one too many: %+v", res)
		}
		ctx, leave := context.WithCancel(t.Context())
		given := ask(ctx, p, from("192.0.2.2", "victim", "wrong"))
		victim := ask(t.Context(), p, from("192.0.2.3", "victim", "right"))
		synctest.Wait()
		leave()
		if res := <-given; res.Allowed() || res.Reason != packet.ServerBusy {
			t.Errorf("a client that gave up was let in or denied: %+v", res)
		}
		// Two turns, one for each address: the flood's first and the victim's.
		if len(p.turns.waiting) != 2 || p.turns.waiting[1].address != netip.MustParseAddr("192.0.2.3") {
			t.Errorf("%d addresses wait", len(p.turns.waiting))
		}
		for _, done := range busy {
			done()
		}
		if res := <-victim; !res.Allowed() {
			t.Errorf("the right password: %+v", res)
		}
		for _, f := range flood[:30] {
			if res := <-f; res.Allowed() {
				t.Error("a wrong password was let in")
			}
		}
		if n := p.gone.Value(); n != 15 {
			t.Errorf("%d clients had gone, want 15", n)
		}
		if tt := p.turns; tt.free != len(busy) || len(tt.byAddress)+len(tt.byUser)+len(tt.waiting)+len(p.attempts) != 0 {
			t.Errorf("left behind: %+v", tt)
		}
	})
}

// Clients with the same valid password cost one hash together, whatever the limit.
func TestFleetOfOneUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := slowUsers(t, "fleet")
		p.Limit(Limits{PerAddress: 1, PerUser: 1})
		all := make([]<-chan hook.Result, 200)
		for i := range all {
			all[i] = ask(t.Context(), p, from("192.0.2.1", "fleet", "right"))
		}
		for _, one := range all {
			if res := <-one; !res.Allowed() {
				t.Fatalf("%+v", res)
			}
		}
	})
}

// If the hash accepts two forms of a password, the cache of valid ones does, too.
func TestEqualPasswords(t *testing.T) {
	p := slowUsers(t, "u")
	for _, password := range []string{"right\x00", "right", "right\x00\x00", "wrong", "right"} {
		_, res := p.AuthOnRegister(t.Context(), register("u", password))
		if res.Allowed() != strings.HasPrefix(password, "right") {
			t.Errorf("%q: %+v", password, res)
		}
	}
	h, err := newHash([]byte("gr\u00fcn"), HashOptions{SCRAM: true})
	if err != nil {
		t.Fatal(err)
	}
	p = NewPasswd(FileOptions{ReadFile: (&memory{data: "u:" + h}).read})
	for _, password := range []string{"gru\u0308n", "gr\u00fcn"} { // of a Mac, and of others
		if _, res := p.AuthOnRegister(t.Context(), register("u", password)); !res.Allowed() {
			t.Errorf("%q: %+v", password, res)
		}
	}
}

// A stranger learns neither from the answer nor from the work behind it which users there
// are.
func TestStrangersLearnNoNames(t *testing.T) {
	p := slowUsers(t, "known")
	reg := hook.New(hook.Options{})
	if err := reg.Attach(PasswdName, p); err != nil {
		t.Fatal(err)
	}
	hashes := 0
	for user, cause := range map[string]string{"known": "wrong password", "nobody": "unknown user"} {
		r := register(user, "guess")
		r.Gone = func() bool { hashes++; return false } // asked before each slow hash
		if res := reg.Default().AuthOnRegister(t.Context(), r, false); res != hook.DenyCredentials().Because(cause) {
			t.Errorf("%s: %+v", user, res)
		}
	}
	if hashes != 2 {
		t.Errorf("%d slow hashes for two guesses", hashes)
	}
	if res := reg.Default().AuthOnRegister(t.Context(), &hook.Register{}, false); res.Reason != packet.NotAuthorized {
		t.Errorf("without a name: %+v", res)
	}
}

// mosquitto 2.0 drops entries whose salt has another length than 12.
func TestSaltsForMosquitto(t *testing.T) {
	h, err := newHash([]byte("x"), HashOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if got, err := parseHash(h); err != nil || len(got.salt) != 12 {
		t.Errorf("%d bytes of salt, %v", len(got.salt), err)
	}
}

// An entry in another encoding than that of MQTT cannot be used, and the log says so.
func TestForeignNames(t *testing.T) {
	var l logs
	p := NewPasswd(FileOptions{Path: "pw", ReadFile: (&memory{data: entry6("a", "b") + "\n" + entry6("j\xf6rg", "b")}).read, Logger: l.logger()})
	if p.Users() != 2 || l.lines() != 1 || !strings.Contains(l.String(), "line 2 is not UTF-8") {
		t.Errorf("%d users, log %s", p.Users(), &l)
	}
}

// Names and hashes are read as mosquitto reads them, however the file was saved.
func TestPasswordFileAsPeopleSaveIt(t *testing.T) {
	for _, file := range []string{
		" the boss : %s ", "the boss:%s\r\n", "\ufeffthe boss:%s", "# c\r  # d\rthe boss\t:%s\r",
	} {
		file = fmt.Sprintf(file, strings.TrimPrefix(entry6("", "pw"), ":"))
		p := NewPasswd(FileOptions{ReadFile: (&memory{data: file}).read})
		if _, res := p.AuthOnRegister(t.Context(), register("the boss", "pw")); !res.Allowed() {
			t.Errorf("%q: %+v", file, res)
		}
		f, err := ParsePasswordFile("f", []byte(file))
		if err != nil {
			t.Fatal(err)
		}
		if err := f.Set("the boss", []byte("new"), HashOptions{Iterations: 10}); err != nil || len(usersOf(f)) != 1 {
			t.Errorf("%q has %q after a new password: %v", file, usersOf(f), err)
		}
	}
}

// usersOf returns the user names of a file in order.
func usersOf(f *PasswordFile) []string {
	var out []string
	for _, line := range f.lines {
		if name, ok := userOf(line); ok && !blankOrComment([]byte(line)) {
			out = append(out, name)
		}
	}
	return out
}
