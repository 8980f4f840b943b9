package namedpipe

import (
	"errors"
	"fmt"
	"net"
	"runtime"

	"golang.org/x/sys/windows"
)

// IdentifyClient returns the account of the client of a connection that a listener has accepted, as in "sid S-1-5-18 (NT AUTHORITY\SYSTEM)".
// Windows tells it only after the server has read from the connection.
func IdentifyClient(conn net.Conn) (string, error) {
	pipe, err := findHandle(conn)
	if err != nil {
		return "", err
	}
	var token windows.Token
	opened := make(chan error)
	go func() {
		runtime.LockOSThread()
		err := openClientToken(pipe, &token)
		if windows.RevertToSelf() == nil { // otherwise the thread, which still acts as the client, ends with this goroutine
			runtime.UnlockOSThread()
		}
		opened <- err
	}()
	if err := <-opened; err != nil {
		return "", err
	}
	defer func() { _ = token.Close() }()
	user, err := token.GetTokenUser()
	if err != nil {
		return "", fmt.Errorf("reading the account of the client: %w", err)
	}
	return describeAccount(user.User.Sid), nil
}

// openClientToken leaves the calling thread with the identity of the client.
func openClientToken(pipe windows.Handle, token *windows.Token) error {
	impersonate := windows.NewLazySystemDLL("advapi32.dll").NewProc("ImpersonateNamedPipeClient")
	if ok, _, err := impersonate.Call(uintptr(pipe)); ok == 0 {
		return fmt.Errorf("identifying the client: %w", err)
	}
	err := windows.OpenThreadToken(windows.CurrentThread(), windows.TOKEN_QUERY, true, token)
	if errors.Is(err, windows.ERROR_CANT_OPEN_ANONYMOUS) {
		return errors.New("the client is anonymous; it must open the pipe with SECURITY_IDENTIFICATION")
	} else if err != nil {
		return fmt.Errorf("opening the token of the client: %w", err)
	}
	return nil
}

func describeAccount(sid *windows.SID) string {
	text := "sid " + sid.String()
	if account, domain, _, err := sid.LookupAccount(""); err == nil {
		text += " (" + domain + `\` + account + ")"
	}
	return text
}
