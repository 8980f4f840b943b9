package config

import (
	"math"
	"slices"
)

// level says at which keys a listener option exists.
type level uint8

const (
	perName level = 1 << iota // listener.<type>.$name.<option>
	perType                   // listener.<type>.<option>
	global                    // listener.<option>
)

// option is an option of listeners; expand makes one setting of each type and
// level, each inheriting from the next wider level.
type option struct {
	Setting
	types  []string
	levels level
}

// listenerSettings are the listeners' addresses and their options.
func listenerSettings() []Setting {
	var out []Setting
	for _, a := range listenerAddresses() {
		a.Key = "listener." + a.Key + ".$name"
		a.Type = TypeAddress
		out = append(out, a)
	}
	seen := map[string]bool{}
	for _, o := range listenerOptions() {
		for _, t := range o.types {
			for _, s := range o.expand(t) {
				if !seen[s.Key] {
					seen[s.Key] = true
					out = append(out, s)
				}
			}
		}
	}
	return append(out, listenerSpecials()...)
}

// expand returns the settings of the option for one type; the widest level
// holds the default.
func (o option) expand(listenerType string) []Setting {
	keys := map[level]string{
		perName: "listener." + listenerType + ".$name." + o.Key,
		perType: "listener." + listenerType + "." + o.Key,
		global:  "listener." + o.Key,
	}
	scope := map[level]string{
		perName: "One " + listenerType + " listener",
		perType: "All " + listenerType + " listeners",
		global:  "All listeners",
	}
	var out []Setting
	wider := ""
	for _, l := range []level{global, perType, perName} {
		if o.levels&l == 0 {
			continue
		}
		s := o.Setting
		s.Key, s.Inherits, s.Doc = keys[l], wider, scope[l]+": "+o.Doc
		if wider != "" {
			s.Default = ""
		}
		wider = s.Key
		out = append(out, s)
	}
	return out
}

func listenerAddresses() []Setting {
	return []Setting{
		{
			Key: "tcp",
			Doc: "The address of a plain MQTT listener. Without a configuration file, listener.tcp.default listens on 127.0.0.1:1883. " +
				"With a configuration file, the broker opens only the listeners that the file defines.",
		},
		{Key: "ssl", Doc: "The address of a listener for MQTT over TLS, for example 0.0.0.0:8883."},
		{Key: "ws", Doc: "The address of a listener for MQTT over WebSocket."},
		{Key: "wss", Doc: "The address of a listener for MQTT over WebSocket with TLS."},
		{
			Key: "http",
			Doc: "The address of an HTTP listener, which serves the modules in http_modules. " +
				"Without a configuration file, listener.http.default listens on 127.0.0.1:8888. " +
				"With a configuration file, the broker opens only the listeners that the file defines.",
		},
		{Key: "https", Doc: "The address of an HTTPS listener, which serves the modules in http_modules over TLS."},
		{
			Key: "vmq",
			Doc: "The address of the cluster port, which carries all traffic between nodes. " +
				"By default, listener.vmq.clustering is 127.0.0.1:44053, so that the cluster port is not exposed by accident. " +
				"If the cluster port is not on loopback, you must also set distributed_cookie.",
		},
		{Key: "vmqs", Doc: "The address of a cluster port that uses your own certificates (mutual TLS) in addition to the shared " +
			"secret in distributed_cookie."},
	}
}

func listenerOptions() []option {
	all := perName | perType | global
	return slices.Concat(tlsOptions(), []option{
		{Setting{
			Key: "max_connections", Type: TypeInt, Min: 0, Max: math.MaxInt64, Words: []string{infinity}, Default: "10000",
			Doc: "the maximum number of open connections. " +
				"The values 0 and `infinity` mean no limit. With the value -1, the limit that is set for the listener type or for all listeners applies. " +
				"When the limit is reached, the listener refuses further connections. " +
				"A listener without TLS answers the excess connections with CONNACK code 3 (0x9F in MQTT 5) or HTTP status 503. " +
				"A TLS listener closes the excess connections before the handshake. " +
				"The total number of connections on all MQTT listeners is also limited by the number of files that the process may open.",
		}, allTypes, all},
		{Setting{
			Key: "max_connection_refusals", Type: TypeInt, Min: 0, Max: 65536, Default: "64",
			Doc: "the maximum number of refusals that the listener sends at the same time. " +
				"A refusal is the response to a connection that would exceed max_connections. " +
				"When too many refusals are in progress, further connections are closed without a response and counted in the metric listener_refusals_unanswered.",
		}, allTypes, global},
		{Setting{
			Key: "max_tls_handshakes", Type: TypeInt, Min: 0, Max: 65536, Default: "0",
			Doc: "the maximum number of client TLS handshakes that the broker processes at the same time. " +
				"When many clients connect at once, this limit keeps some CPU time free for processing messages. " +
				"The value 0 allows one handshake for every two CPUs. " +
				"Further handshakes wait, and are counted in the metric listener_tls_handshakes_waited.",
		}, allTypes, global},
		{Setting{
			Key: "max_tls_handshake_wait", Type: TypeDuration, Min: 1, Default: "30s",
			Doc: "how long a client's TLS handshake may wait while the broker is busy with other handshakes. " +
				"If the wait is longer, the broker closes the connection and counts it in the metric listener_tls_handshakes_dropped. " +
				"The time spent waiting does not count toward tls_handshake_timeout.",
		}, allTypes, global},
		{Setting{
			Key: "nr_of_acceptors", Type: TypeInt, Min: 1, Max: 1024, Default: "10", Status: NoEffect,
			Reason: "each listener accepts connections in a single goroutine",
			Doc:    "how many processes accept connections in VerneMQ. The value -1 inherits the more general setting.",
		}, allTypes, all},
		{Setting{
			Key: "mountpoint", Default: off,
			Doc: "the topic namespace of the listener's clients. Clients on different mountpoints are isolated from each other. " +
				"The value `off` selects the default mountpoint.",
		}, []string{"tcp", "ssl", "ws", "wss", "vmq", "vmqs"}, all},
		{Setting{
			Key: "max_connection_lifetime", Type: TypeDuration, Unit: Seconds, Default: "0",
			Doc: "the maximum lifetime of a connection; 0 means no limit. " +
				"When the lifetime ends, the broker closes the connection, and MQTT 5 clients get reason code 0x98.",
		}, mqttTypes, all},
		{Setting{
			Key: "allowed_protocol_versions", Type: TypeList, Default: "3,4,5,131,132", Form: "a list of the values 3, 4, 5, 131 and 132",
			check: checkProtocolVersions,
			Doc:   "the accepted protocol levels: 3 (MQTT 3.1), 4 (MQTT 3.1.1), 5 (MQTT 5), and 131 and 132 (bridges).",
		}, mqttTypes, perName | perType},
		{Setting{
			Key: "allow_anonymous_override", Type: TypeFlag, Default: off,
			Doc: "accept anonymous clients on this listener even if allow_anonymous is off.",
		}, mqttTypes, perName},
		{Setting{
			Key: "proxy_protocol", Type: TypeFlag, Default: off,
			Doc: "require a PROXY protocol header (version 1 or 2) at the start of each connection. With TLS, the header precedes the handshake.",
		}, slices.Concat(mqttTypes, httpTypes), perName | perType},
		{Setting{
			Key: "proxy_protocol_use_cn_as_username", Type: TypeFlag, Default: on,
			Doc: "use the certificate's common name from the PROXY version 2 header as the user name. " +
				"If you explicitly turn this option on, the broker refuses clients whose PROXY header has no common name. " +
				"By default, a client without a common name keeps the user name that it sends.",
		}, []string{"tcp", "ws", "http"}, perName | perType},
		{Setting{
			Key: "buffer_sizes", Type: TypeList, Form: "three sizes in bytes, sndbuf,recbuf,buffer", check: checkBufferSizes,
			Doc: "three comma-separated sizes in bytes: the socket's send buffer, the socket's receive buffer, and Erlang's user " +
				"buffer. The broker ignores the third size. By default, the operating system chooses the sizes.",
		}, []string{"tcp", "ssl"}, perName | perType},
		{Setting{
			Key: "buffer_sizes", Type: TypeList, Form: "three sizes in bytes, sndbuf,recbuf,buffer", check: checkBufferSizes,
			Doc: "three comma-separated sizes in bytes: the socket's send buffer, the socket's receive buffer, and Erlang's user " +
				"buffer. The broker ignores the third size. By default, the operating system chooses the sizes.",
		}, []string{"vmq"}, perName},
		{Setting{
			Key: "max_request_line_length", Type: TypeInt, Min: 64, Max: 1 << 20, Default: "8000",
			Doc: "the maximum length of an HTTP request line, in bytes. Longer requests get status 414.",
		}, []string{"http", "https", "ws", "wss"}, perName},
		{Setting{
			Key: "max_header_value_length", Type: TypeInt, Min: 64, Max: 1 << 20, Default: "16384",
			Doc: "the maximum length of an HTTP header value, in bytes. Requests with a longer value get status 431.",
		}, []string{"http", "https", "ws", "wss"}, perName},
		{Setting{
			Key: "websocket_paths", Type: TypeList, Default: "/mqtt,/", Form: "a comma-separated list of paths that begin with /", check: checkURLPaths,
			Doc: "the URL paths at which clients can open a WebSocket. A slash at the end is ignored. Other paths get status 404.",
		}, webTypes, perName | perType},
		{Setting{
			Key: "http_modules", Type: TypeList,
			Doc: "the modules that the listener serves. If the list is empty, the global setting http_modules applies.",
		}, httpTypes, perName},
		{Setting{
			Key: "forward_connection_opts", Type: TypeFlag, Default: off,
			Doc: "give plugin hooks the client certificate, the listener's name and the listener's address.",
		}, mqttTypes, perName | perType},
		{Setting{
			Key: "auth_plugins", Type: TypeList, Form: "a list of enabled plugins",
			Doc: "the plugins that authenticate the clients of this listener, in order. If the list is empty, all enabled plugins are used.",
		}, mqttTypes, perName},
		{Setting{
			Key: "authz_plugins", Type: TypeList, Form: "a list of enabled plugins",
			Doc: "the plugins that authorize the clients of this listener, in order. If the list is empty, all enabled plugins are used.",
		}, mqttTypes, perName},
		{Setting{
			Key: "active_n", Type: TypeInt, Min: 1, Max: 32767, Status: NoEffect, Reason: "Erlang's active socket mode does not exist in this broker",
			Doc: "how many packets Erlang reads from a socket before the socket becomes passive.",
		}, []string{"tcp", "ssl"}, perName | perType},
		{Setting{Key: "config_mod", Status: NoEffect, Reason: "it refers to an Erlang module", Doc: "the Erlang module that provides " +
			"the HTTP routes."}, httpTypes, perName},
		{Setting{
			Key: "config_fun", Status: NoEffect, Reason: "it refers to an Erlang function",
			Doc: "the Erlang function that provides the HTTP routes.",
		}, httpTypes, perName},
		{Setting{
			Key: "http_module.$module.auth.mode", Type: TypeEnum, Words: []string{"noauth", "apikey"}, Default: "noauth",
			Doc: "authentication for one HTTP module. By default, the global setting http_module.$module.auth.mode applies.",
		}, httpTypes, perName},
	}, forwardingOptions())
}

// forwardingOptions are the options of listeners behind an HTTP proxy.
func forwardingOptions() []option {
	return []option{
		{Setting{
			Key: "proxy_xff_support", Type: TypeFlag, Default: off,
			Doc: "take the client's address from X-Forwarded-For. " +
				"Requests are refused unless they come from a proxy that is listed in proxy_xff_trusted_intermediate.",
		}, webTypes, perName | perType},
		{Setting{
			Key: "proxy_xff_trusted_intermediate", Form: "IP addresses or networks (10.0.0.0/8) separated by commas", check: checkPrefixes,
			Doc: "the addresses or networks of the proxies whose X-Forwarded-For header is trusted.",
		}, webTypes, perName | perType},
		{Setting{
			Key: "proxy_xff_use_cn_as_username", Type: TypeFlag, Default: off,
			Doc: "take the user name from an HTTP header. The option proxy_xff_cn_header specifies which header is used. " +
				"Requests without that header are refused.",
		}, webTypes, perName},
		{Setting{
			Key: "proxy_xff_cn_header", Default: "x-ssl-client-cn",
			Doc: "the name of the HTTP header that contains the user name when proxy_xff_use_cn_as_username is on.",
		}, webTypes, perName},
	}
}

// tlsOptions are the options of listeners that speak TLS.
func tlsOptions() []option {
	both := perName | perType
	return []option{
		{Setting{Key: "cafile", Type: TypeFile, MustExist: true, Doc: "the CA certificates (PEM) that verify client certificates."}, tlsTypes, both},
		{Setting{Key: "certfile", Type: TypeFile, MustExist: true, Doc: "the server's certificate chain (PEM)."}, tlsTypes, both},
		{Setting{Key: "keyfile", Type: TypeFile, MustExist: true, Doc: "the private key (PEM) of the server certificate."}, tlsTypes, both},
		{Setting{
			Key: "keypasswd", Secret: true,
			Doc: "the passphrase of the private key. PKCS #8 and the older PEM encryption are supported.",
		}, tlsTypes, both},
		{Setting{
			Key: "crlfile", Type: TypeFile, MustExist: true,
			Doc: "the certificate revocation lists (PEM, version 1 or 2) for client certificates. " +
				"When the file changes, the broker closes the connections of revoked certificates, and does not publish their wills. " +
				"An expired list stays in use, and `mqadmin tls check` reports it.",
		}, tlsTypes, both},
		{Setting{
			Key: "depth", Type: TypeInt, Min: 0, Max: 100, Default: "1",
			Doc: "the maximum number of intermediate certificates in a client's chain. " +
				"With the value 0, the client certificate must be signed directly by a CA in cafile.",
		}, tlsTypes, both},
		{Setting{
			Key: "ciphers", Type: TypeList,
			Doc: "the cipher suites for TLS 1.2, separated by commas or colons. " +
				"If the list is empty, the default cipher suites are used. " +
				"Use OpenSSL's or IANA's names, or OpenSSL's keywords and exclusions, as in `ECDHE+AESGCM:!aNULL`. The order has no effect. " +
				"Unsupported suites, such as those with DHE, RC4 or 3DES, are skipped with a warning. " +
				"Weak AES suites are enabled only by their names, and also cause a warning. " +
				"One of them is `AES128-GCM-SHA256`, which serves devices without elliptic curves and needs an RSA certificate. " +
				"The suites of TLS 1.3 cannot be configured.",
		}, tlsTypes, both},
		{Setting{
			Key: "eccs", Type: TypeList, Form: "a list with at least one of secp256r1, secp384r1, secp521r1, x25519 and x25519mlkem768", check: checkCurves,
			Doc: "the accepted elliptic curves; curves that Go does not support are ignored. " +
				"If the list is empty, the broker accepts Go's default curves: X25519, P-256, P-384 and P-521. " +
				"With the default curves, the broker also uses post-quantum key exchange if the peer supports it.",
		}, []string{"ssl", "wss", "https"}, both},
		{Setting{
			Key: "eccs", Type: TypeList, Status: NoEffect, Reason: "nodes negotiate the best curve that both support",
			Doc: "the accepted elliptic curves.",
		}, []string{"vmqs"}, both},
		{Setting{
			Key: "tls_version", Type: TypeList, Default: "tlsv1.2,tlsv1.3", Form: "tlsv1.2, tlsv1.3 or both (older versions are insecure and not supported)",
			check: checkTLSVersions,
			Doc:   "the accepted TLS versions: tlsv1.2, tlsv1.3 or both.",
		}, tlsTypes, both},
		{Setting{
			Key: "require_certificate", Type: TypeFlag, Default: off,
			Doc: "require a client certificate that is signed by a CA in cafile.",
		}, tlsTypes, both},
		{Setting{
			Key: "use_identity_as_username", Type: TypeFlag, Default: off,
			Doc: "use the common name of the client certificate as the user name. This option works only if require_certificate is on.",
		}, []string{"ssl", "wss"}, both},
		{Setting{
			Key: "tls_handshake_timeout", Type: TypeDuration, Words: []string{infinity}, Default: "5000", minusOneIsDefault: true,
			Doc: "the time limit for the TLS handshake. The value -1 has the same effect as leaving the option unset.",
		}, tlsTypes, both},
	}
}

// listenerSpecials are options that fit no pattern of levels.
func listenerSpecials() []Setting {
	psk := "Go's TLS library does not support pre-shared keys (TLS-PSK); use client certificates"
	watermark := "the broker does not use Erlang's socket buffer thresholds (watermarks)"
	return []Setting{
		{Key: "listener.ssl.psk_support", Type: TypeFlag, Default: off, Status: Refused, Reason: psk, Doc: "TLS with pre-shared keys on all ssl listeners."},
		{
			Key: "listener.ssl.$name.psk_support", Type: TypeFlag, Default: off, Status: Refused, Reason: psk,
			Doc: "TLS with pre-shared keys on one ssl listener.",
		},
		{Key: "listener.ssl.psk_identity_hint", Default: "VMQ_PSK", Status: NoEffect, Reason: psk, Doc: "The identity hint for TLS pre-shared keys."},
		{
			Key: "listener.ssl.$name.psk_identity_hint", Inherits: "listener.ssl.psk_identity_hint", Status: NoEffect, Reason: psk,
			Doc: "The identity hint for TLS pre-shared keys on one listener.",
		},
		{
			Key: "listener.ssl.pskfile", Type: TypeFile, Default: "<etc>/vmq.psk", Needs: "listener.ssl.psk_support", Status: NoEffect, Reason: psk,
			Doc: "The file with the identities and their pre-shared keys.",
		},
		{
			Key: "listener.ssl.pskfile_separator", Default: ":", Needs: "listener.ssl.psk_support", Status: NoEffect, Reason: psk,
			Doc: "The character that separates the identity from the key in the pskfile.",
		},
		{
			Key: "listener.vmq.$name.high_watermark", Type: TypeInt, Default: "8192", Status: NoEffect, Reason: watermark,
			Doc: "The number of buffered bytes at which VerneMQ considers a connection from another node busy.",
		},
		{
			Key: "listener.vmq.$name.low_watermark", Type: TypeInt, Default: "4096", Status: NoEffect, Reason: watermark,
			Doc: "The number of buffered bytes at which VerneMQ no longer considers a connection from another node busy.",
		},
		{
			Key: "listener.vmq.$name.high_msgq_watermark", Type: TypeInt, Default: "8192", Status: NoEffect, Reason: watermark,
			Doc: "The message queue length at which VerneMQ considers a connection from another node busy.",
		},
		{
			Key: "listener.vmq.$name.low_msgq_watermark", Type: TypeInt, Default: "4096", Status: NoEffect, Reason: watermark,
			Doc: "The message queue length at which VerneMQ no longer considers a connection from another node busy.",
		},
	}
}
