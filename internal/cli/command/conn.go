package command

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"

	"google.golang.org/grpc"

	"github.com/mqadmin/mqadmin/api/client"
	"github.com/mqadmin/mqadmin/internal/base/platform"
	"github.com/mqadmin/mqadmin/internal/cli/signin"
)

// Environment variables that replace flags. An API key has no flag, because other users can see flags in the process
// list.
const (
	SocketEnv    = "MQADMIN_SOCKET"
	AddressEnv   = "MQADMIN_ADDRESS"
	TokenEnv     = "MQADMIN_TOKEN"
	TokenFileEnv = "MQADMIN_TOKEN_FILE"
)

// Connect sets f.Dial and f.Close to reach a real broker.
func Connect(f *Factory) {
	var mu sync.Mutex
	var conn *grpc.ClientConn
	var login *signin.Login
	f.Dial = func(ctx context.Context) (grpc.ClientConnInterface, error) {
		mu.Lock()
		defer mu.Unlock()
		if conn != nil {
			return conn, nil
		}
		config, err := f.buildConfig()
		if err != nil {
			return nil, err
		}
		if conn, err = DialBroker(ctx, config); err != nil {
			return nil, err
		}
		login, _ = config.Tokens.(*signin.Login)
		return conn, nil
	}
	f.Close = func() {
		mu.Lock()
		defer mu.Unlock()
		if login != nil {
			login.StopRenewing()
		}
		if conn != nil {
			_ = conn.Close()
		}
	}
}

// DialBroker is client.Dial with the errors of the command line.
func DialBroker(ctx context.Context, config client.Config) (*grpc.ClientConn, error) {
	conn, err := client.Dial(ctx, config)
	_, isUnreachable := errors.AsType[*client.UnreachableError](err)
	switch {
	case err == nil:
		return conn, nil
	case !isUnreachable:
		return nil, Usage("%v", err)
	case config.Socket != "":
		return nil, socketError(config.Socket, err)
	}
	return nil, &Failure{
		Code: ExitUnreachable, Reason: "UNREACHABLE", Message: err.Error(),
		Hint: "check that the address is the broker's admin.listener, and that --cacert has the CA of the broker's certificate",
	}
}

// buildConfig combines the flags with the context and the environment. A login applies only without other credentials.
func (f *Factory) buildConfig() (c client.Config, err error) {
	if f.Address != "" && f.Socket != "" {
		return c, Usage("--address and --socket cannot be used together")
	}
	if err := f.resolve(); err != nil {
		return c, err
	}
	c = client.Config{Address: f.address(), CACert: f.CACert, Cert: f.Cert, Key: f.Key, TokenFile: f.TokenFile, ServerName: f.ServerName}
	if c.Address == "" {
		if c != (client.Config{}) {
			return c, Usage("--cacert, --cert, --key, --token-file and --server-name require --address")
		}
		c.Socket, err = f.socket()
		return c, err
	}
	if c.TokenFile == "" {
		c.Token, c.TokenFile = f.Getenv(TokenEnv), f.Getenv(TokenFileEnv)
	}
	if c.Cert+c.Token+c.TokenFile == "" {
		if login, err := f.findLogin(c); err != nil {
			return c, err
		} else if login != nil {
			c.Tokens = login
		}
	}
	switch {
	case (c.Cert == "") != (c.Key == ""):
		return c, Usage("--cert and --key must be used together")
	case c.Cert+c.Token+c.TokenFile == "" && c.Tokens == nil:
		return c, Usage("--address requires a client certificate (--cert, --key) or an API key (--token-file, %s), or a login (%s login)", TokenEnv, f.Name)
	case f.isNodeImplied && strings.Contains(c.Address, ","):
		return c, &Failure{
			Code: ExitUsage, Reason: "USAGE", Message: "this command acts on a single node, but several addresses were given, so it " +
				"could reach the wrong node",
			Hint: "select the node with --node, or connect to a single --address",
		}
	}
	return c, nil
}

// socket returns the path from the flag, from the environment, or of the default broker, in that order.
func (f *Factory) socket() (string, error) {
	if f.Socket != "" {
		return f.Socket, nil
	}
	if p := f.Getenv(SocketEnv); p != "" {
		return p, nil
	}
	return defaultPlaces.socket()
}

func socketError(path string, err error) error {
	message := err.Error()
	if sys, ok := errors.AsType[syscall.Errno](err); ok { // the rest repeats the path
		message = fmt.Sprintf("cannot reach a broker at %s: %v", path, sys)
	}
	f := &Failure{
		Code: ExitUnreachable, Reason: "UNREACHABLE", Message: message,
		Hint: "start the broker with " + quoteStartCommand(os.DirFS("/")) + ", or select another socket with --socket PATH or " + SocketEnv,
	}
	f.isStopped = errors.Is(err, fs.ErrNotExist) && platform.HasStopMark(path)
	if errors.Is(err, fs.ErrPermission) {
		f.Code, f.Reason = ExitNotAllowed, "NOT_ALLOWED"
		f.Message = fmt.Sprintf("permission denied for the socket %s", path)
		f.Hint = "run the command as root (sudo) or as the user that runs the broker"
		if runtime.GOOS == "windows" {
			f.Hint = "run the command in a console that was opened with \"Run as administrator\", or as the user that runs the broker"
		}
	}
	return f
}

// address returns the address from the flag, or else from the environment unless --socket is set.
func (f *Factory) address() string {
	if f.Address != "" || f.Socket != "" {
		return f.Address
	}
	return f.Getenv(AddressEnv)
}

// places are the paths at which a broker on this host can be found.
type places struct {
	config    string // exists where a broker is installed
	installed string // the socket of that broker
	local     string // the socket of a broker that was started in this directory
}

// defaultPlaces are the paths that the broker program uses without flags.
var defaultPlaces = places{config: platform.ConfigFile(), installed: filepath.Join(platform.RunDir(), "admin.sock"), local: "./data/run/admin.sock"}

// socket returns the default socket. If a broker is installed, that is its socket. Otherwise it prefers a broker that
// was started in this directory. That socket must belong to the caller or to root, because its owner sees the commands.
func (p places) socket() (string, error) {
	if exists(p.config) {
		if exists(p.installed) {
			return p.installed, nil
		}
		return "", unreachable("the broker configured in "+p.config+" is not running: there is no socket "+p.installed,
			"start it with "+quoteStartCommand(os.DirFS("/")), p.installed)
	}
	foreign := false
	if info, err := os.Stat(p.local); err == nil {
		if isOwn(info) {
			return p.local, nil
		}
		foreign = true
	}
	switch {
	case exists(p.installed):
		return p.installed, nil
	case foreign:
		return "", unreachable(p.local+" belongs to another user, who could read your commands", "start your own broker with \"broker console\"")
	}
	return "", unreachable("no broker is running on this host: found no socket at "+p.local+" or "+p.installed,
		"start a broker with \"broker console\", connect to another host with \"mqadmin context add\"", p.local, p.installed)
}

// quoteStartCommand returns the command that starts the broker on the host with this file system. Where systemd has the
// packaged service, "broker start" would run a broker outside it.
func quoteStartCommand(root fs.FS) string {
	for _, path := range []string{"run/systemd/system", "usr/lib/systemd/system/mqadmin.service"} {
		if _, err := fs.Stat(root, path); err != nil {
			return `"broker start"`
		}
	}
	return `"systemctl start mqadmin"`
}

// exists reports whether there is such a file, perhaps one that cannot be seen.
func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil || errors.Is(err, fs.ErrPermission)
}

// unreachable returns the error for a broker that has none of the missing sockets.
func unreachable(message, hint string, missing ...string) error {
	return &Failure{
		Code: ExitUnreachable, Reason: "UNREACHABLE", Message: message, isStopped: slices.ContainsFunc(missing, platform.HasStopMark),
		Hint: hint + ", or select a socket with --socket PATH or " + SocketEnv,
	}
}

// OpenLogins returns the logins of "mqadmin login", which are stored beside the contexts.
func (f *Factory) OpenLogins() (signin.Store, error) {
	path, err := client.ContextsPath(f.Getenv)
	return signin.Store(filepath.Join(filepath.Dir(path), "logins")), err
}

// ResolveAddress returns the settings for a connection to an admin listener, without credentials, and its addresses.
func (f *Factory) ResolveAddress() (client.Config, []string, error) {
	if err := f.resolve(); err != nil {
		return client.Config{}, nil, err
	}
	c := client.Config{Address: f.address(), CACert: f.CACert, ServerName: f.ServerName}
	if c.Address == "" {
		return c, nil, Usage("a login is for the admin listener of a broker; give --address, or use a context that has one")
	}
	addresses, err := c.Addresses()
	if err != nil {
		return c, nil, Usage("%v", err)
	}
	return c, addresses, nil
}

// findLogin returns the login for the addresses of c, or nil.
func (f *Factory) findLogin(c client.Config) (*signin.Login, error) {
	store, noHome := f.OpenLogins()
	addresses, invalid := c.Addresses()
	if noHome != nil || invalid != nil {
		return nil, nil //nolint:nilerr,nilnil // such a call has no login, and Dial reports the address
	}
	return store.Find(addresses)
}
