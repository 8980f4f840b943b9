package listenercmd

import (
	"strconv"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/kv"
)

// startFlags are the options of a new listener, named as in the configuration file. The broker validates their values.
var startFlags = []struct {
	name, usage string
	flag        bool // on or off
}{
	{"max_connections", "maximum number of open connections, or infinity", false},
	{"nr_of_acceptors", "ignored; accepted for compatibility with vmq-admin", false},
	{"proxy_protocol", "expect a PROXY protocol header", true},
	{"proxy_protocol_use_cn_as_username", "use the certificate's common name in the PROXY header as the user name (on unless set to false)", true},
	{"proxy_xff_support", "accept the X-Forwarded-For header from trusted proxies", true},
	{"proxy_xff_trusted_intermediate", "comma-separated addresses of the trusted proxies", false},
	{"proxy_xff_use_cn_as_username", "take the user name from an HTTP header that the proxy sets", true},
	{"proxy_xff_cn_header", "name of the HTTP header that contains the user name", false},
	{"websocket_paths", "comma-separated URL paths of a WebSocket listener", false},
	{"allowed_protocol_versions", "comma-separated MQTT protocol versions: 3,4,5,131,132", false},
	{"max_connection_lifetime", "close each connection after this many seconds", false},
	{"buffer_sizes", "socket buffer sizes: sndbuf,recbuf,buffer", false},
	{"tls_handshake_timeout", "timeout of the TLS handshake, in milliseconds", false},
	{"cafile", "CA certificates for verifying client certificates", false},
	{"certfile", "server certificate file (PEM) on the broker's host", false},
	{"keyfile", "private key file (PEM) on the broker's host", false},
	{"crlfile", "certificate revocation list for client certificates", false},
	{"pskfile", "rejected, because pre-shared keys are not supported", false},
	{"ciphers", "cipher suites for TLS 1.2", false},
	{"eccs", "elliptic curves for the TLS key exchange", false},
	{"depth", "maximum number of intermediate certificates in a client's chain", false},
	{"tls_version", "tlsv1.2, tlsv1.3 or both, separated by commas", false},
	{"require_certificate", "require a client certificate", true},
	{"use_identity_as_username", "use the common name of the client certificate as the user name", true},
	{"psk_support", "rejected, because pre-shared keys are not supported", true},
	{"forward_connection_opts", "pass details of the connection to plugins", true},
	{"allow_anonymous_override", "accept anonymous clients even if allow_anonymous is off", true},
	{"auth_plugins", "authentication plugins, written as [a,b]", false},
	{"authz_plugins", "authorization plugins, written as [a,b]", false},
	{"http_modules", "modules that an HTTP listener serves, written as [a,b]", false},
	{"config_mod", "ignored; accepted for compatibility with vmq-admin", false},
	{"config_fun", "ignored; accepted for compatibility with vmq-admin", false},
}

type startOptions struct {
	at                   *pb.ListenerAddress
	mountpoint           string
	ssl, websocket, http bool
	keypasswd            string
	options              []*pb.ListenerOption
}

func newStart(f *command.Factory) *cobra.Command {
	var p place
	var o startOptions
	cmd := &cobra.Command{
		Use:   "start",
		Short: "Start a new listener",
		Long: "Starts a listener that runs until the broker stops. By default, the listener serves MQTT over TCP.\n" +
			"Use --ssl, --websocket or --http to start another type of listener. Options that you omit are taken\n" +
			"from the broker's settings. File paths are paths on the host where the broker runs.",
		Example: "  mqadmin listener start address=127.0.0.1 port=1884\n" +
			"  mqadmin listener start address=127.0.0.1 port=8883 --ssl --certfile=/etc/broker/cert.pem --keyfile=/etc/broker/key.pem\n" +
			"  mqadmin listener start address=127.0.0.1 port=8080 --websocket --max_connections=100 -m tenant1",
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if o.at, err = p.parse(); err != nil {
				return err
			}
			if o.http && o.websocket {
				return command.Usage("--http and --websocket cannot be used together")
			}
			o.options = given(cmd.Flags())
			return command.Do(cmd.Context(), f, "Done", pb.NewListenerServiceClient, pb.ListenerServiceClient.StartListener, o.request())
		},
	}
	args := p.args(f)
	for i := range args {
		args[i].Complete = nil // where there is a listener there can be no other
	}
	kv.Bind(cmd, args...)
	fs := cmd.Flags()
	fs.StringVarP(&o.mountpoint, "mountpoint", "m", "", "mountpoint of the listener's clients")
	fs.BoolVar(&o.ssl, "ssl", false, "use TLS")
	fs.BoolVar(&o.websocket, "websocket", false, "serve MQTT over WebSocket")
	fs.BoolVar(&o.http, "http", false, "serve metrics, health and status")
	fs.StringVar(&o.keypasswd, "keypasswd", "", "passphrase of the private key")
	for _, s := range startFlags {
		if s.flag {
			fs.Bool(s.name, false, s.usage)
		} else {
			fs.String(s.name, "", s.usage)
		}
		command.MarkHTTP(cmd, s.name) // each is only sent to the admin API
	}
	command.MarkPerDataNode(cmd)
	command.MarkChanging(cmd)
	command.MarkHTTP(cmd, "address", "port", "mountpoint", "ssl", "websocket", "http", "keypasswd")
	return cmd
}

// given returns the options that were set on the command line.
func given(fs *pflag.FlagSet) []*pb.ListenerOption {
	var out []*pb.ListenerOption
	for _, s := range startFlags {
		if !fs.Changed(s.name) {
			continue
		}
		value := fs.Lookup(s.name).Value.String()
		if s.flag {
			if on, _ := strconv.ParseBool(value); on {
				value = "on"
			} else {
				value = "off"
			}
		}
		out = append(out, &pb.ListenerOption{Name: s.name, Value: value})
	}
	return out
}

func (o startOptions) kind() string {
	switch {
	case o.ssl && o.websocket:
		return "wss"
	case o.ssl && o.http:
		return "https"
	case o.ssl:
		return "ssl"
	case o.websocket:
		return "ws"
	case o.http:
		return "http"
	}
	return "tcp"
}

func (o startOptions) request() *pb.StartListenerRequest {
	r := &pb.StartListenerRequest{Address: o.at, Type: o.kind(), Options: o.options, KeyPassword: o.keypasswd}
	if o.mountpoint != "" {
		r.Options = append(r.Options, &pb.ListenerOption{Name: "mountpoint", Value: o.mountpoint})
	}
	return r
}
