package namedpipe

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/windows"
)

const (
	anyone   = "D:(A;;FA;;;WD)"
	stranger = "S-1-5-21-1-2-3-4711"
)

// newPath does not use t.TempDir, whose cleanup needs a system call that Wine 8 lacks.
func newPath(t *testing.T) string {
	dir, err := os.MkdirTemp("", "with space ")
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, "admin.sock")
	t.Cleanup(func() { os.Remove(path); os.Remove(dir) })
	return path
}

// serve handles the connections of l until the test ends.
func serve(t *testing.T, l net.Listener, handle func(net.Conn)) {
	var running sync.WaitGroup
	running.Go(func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			running.Go(func() { handle(conn); conn.Close() })
		}
	})
	t.Cleanup(func() { l.Close(); running.Wait() })
}

func mustListen(t *testing.T, path, group string, handle func(net.Conn)) net.Listener {
	t.Helper()
	l, err := Listen(path, group)
	if err != nil {
		t.Fatal(err)
	}
	serve(t, l, handle)
	return l
}

func echo(conn net.Conn) { io.Copy(conn, conn) }

func mustDial(t *testing.T, path string) net.Conn {
	t.Helper()
	conn, err := Dial(t.Context(), path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

func TestEverySpellingOfThePathReachesThePipe(t *testing.T) {
	path := newPath(t)
	mustListen(t, path, "", echo)
	t.Chdir(filepath.Dir(path))
	sent := bytes.Repeat([]byte("0123456789"), 5*bufferSize)
	for _, spelling := range []string{path, strings.ToUpper(path), filepath.ToSlash(path), "admin.sock"} {
		conn, got := mustDial(t, spelling), make([]byte, len(sent))
		go conn.Write(sent)
		if _, err := io.ReadFull(conn, got); err != nil || !bytes.Equal(got, sent) {
			t.Errorf("%s: the echo differs: %v", spelling, err)
		}
	}
}

func TestOneListenerForEachPath(t *testing.T) {
	path := newPath(t)
	first := mustListen(t, path, "", echo)
	if _, err := Listen(path, ""); !errors.Is(err, ErrInUse) {
		t.Errorf("second listener: %v", err)
	}
	mustDial(t, path).Close()
	stale, _ := os.ReadFile(path)
	first.Close()
	if _, err := Dial(t.Context(), path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("after Close: %v", err)
	}

	os.WriteFile(path, []byte(namePrefix+"CRASHED"), 0o600)
	if _, err := Dial(t.Context(), path); !errors.Is(err, errExited) {
		t.Errorf("after a crash: %v", err)
	}
	mustListen(t, path, "", echo)
	mustDial(t, path)
	if name, _ := os.ReadFile(path); bytes.Equal(name, stale) {
		t.Errorf("the name %s was used again, so another user could have taken it", name)
	}
}

func TestAccessList(t *testing.T) {
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	own := fmt.Sprintf("(A;;FA;;;SY)(A;;FA;;;BA)(A;;FA;;;%s)", me.Uid)
	for group, entries := range map[string]string{"": own, "Guests": own + "(A;;0x12008b;;;BG)"} {
		path := newPath(t)
		mustListen(t, path, group, echo)
		h, _ := findHandle(mustDial(t, path))
		got, err := windows.GetSecurityInfo(h, windows.SE_KERNEL_OBJECT, windows.DACL_SECURITY_INFORMATION)
		if err != nil {
			t.Fatal(err)
		}
		want, _ := windows.SecurityDescriptorFromString("D:" + entries)
		_, gotEntries, _ := strings.Cut(got.String(), "(")
		if _, wantEntries, _ := strings.Cut(want.String(), "("); gotEntries != wantEntries {
			t.Errorf("group %q: %s, want %s", group, got, want)
		}
	}
	if _, err := Listen(newPath(t), "no-such-group"); err == nil {
		t.Error("an unknown group was accepted")
	}
}

func TestClientWithoutAccessIsRefused(t *testing.T) {
	if windows.NewLazySystemDLL("ntdll.dll").NewProc("wine_get_version").Find() == nil {
		t.Skip("Wine stores the access list of a pipe, but does not apply it")
	}
	path := newPath(t)
	l, err := listen(path, "D:P(A;;FA;;;"+stranger+")", anyone)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go l.Accept()
	if _, err := Dial(t.Context(), path); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("got %v", err)
	}
}

func TestPipeOfAnotherUserGetsNothing(t *testing.T) {
	path := newPath(t)
	l, err := listen(path, "O:"+stranger+anyone, anyone)
	if errors.Is(err, windows.ERROR_INVALID_OWNER) {
		t.Skip("unlike Wine, Windows does not let this process create a pipe for another user")
	} else if err != nil {
		t.Fatal(err)
	}
	serve(t, l, func(conn net.Conn) {
		if got, _ := io.ReadAll(conn); len(got) > 0 {
			t.Errorf("the impostor received %q", got)
		}
	})
	if _, err := Dial(t.Context(), path); err == nil || !strings.Contains(err.Error(), "belongs to another user, sid "+stranger) {
		t.Errorf("got %v", err)
	}
}

func TestForgedFileIsNotFollowed(t *testing.T) {
	path := newPath(t)
	for _, content := range []string{"", "text", `\\.\pipe\mqadmin_test`, namePrefix + `A\..\mqadmin_test`, path} {
		os.WriteFile(path, []byte(content), 0o600)
		if _, err := Dial(t.Context(), path); !errors.Is(err, errNoName) {
			t.Errorf("%q: %v", content, err)
		}
	}
}

func TestServerIdentifiesTheClient(t *testing.T) {
	path := newPath(t)
	mustListen(t, path, "", func(conn net.Conn) {
		conn.Read(make([]byte, 1))
		name, err := IdentifyClient(conn)
		fmt.Fprintln(conn, name, err)
		conn.Read(make([]byte, 1))
	})
	conn := mustDial(t, path)
	conn.Write([]byte{0})
	got := make([]byte, 1024)
	n, _ := conn.Read(got)
	me, _ := user.Current()
	if want := fmt.Sprintf("sid %s (%s) <nil>\n", me.Uid, me.Username); string(got[:n]) != want {
		t.Errorf("got %q, want %q", got[:n], want)
	}
}
