package postgres

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/mqadmin/mqadmin/internal/base/outbound"
	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/plugin/pghosts"
	"github.com/mqadmin/mqadmin/internal/plugin/sink"
	"github.com/mqadmin/mqadmin/internal/plugin/sink/line"
)

// connectTimeout limits the attempt on each host of a URL, unless the URL has connect_timeout.
const connectTimeout = 10 * time.Second

// server is the address of a database.
type server struct {
	url      redact.Secret
	caFile   string
	sinkName string
	hosts    *pghosts.Chooser
}

// connect reads the certificate files again, so that renewed ones take effect.
func (s server) connect(ctx context.Context) (*connection, error) {
	config, err := s.buildConfig()
	if err != nil {
		return nil, err
	}
	c := &connection{baseTypes: map[uint32]baseType{}}
	config.OnNotice = c.onNotice
	if c.conn, err = s.hosts.Connect(ctx, config); err != nil {
		return nil, err
	}
	return c, nil
}

// buildConfig returns a *groupinfo.FieldError if the URL or the CA file is invalid.
func (s server) buildConfig() (*pgconn.Config, error) {
	config, err := parseURL(s.url.Reveal())
	if err == nil {
		err = applyClientParameters(config)
	}
	if err != nil {
		return nil, &groupinfo.FieldError{Field: "url", Rule: err.Error()}
	}
	if s.caFile != "" {
		if err := requireAuthority(config, s.caFile); err != nil {
			return nil, sink.ExplainCAFile(err)
		}
	}
	config.ConnectTimeout = cmp.Or(config.ConnectTimeout, connectTimeout)
	config.RuntimeParams["client_encoding"] = "UTF8"
	config.RuntimeParams["application_name"] = cmp.Or(config.RuntimeParams["application_name"], "mqadmin sink "+s.sinkName)
	if config.ValidateConnect == nil { // of several hosts, take the primary
		config.ValidateConnect = pgconn.ValidateConnectTargetSessionAttrsReadWrite
	}
	return config, nil
}

// parseURL returns errors that do not contain the password.
func parseURL(url string) (*pgconn.Config, error) {
	scheme, rest, _ := strings.Cut(url, "://")
	if scheme != "postgres" && scheme != "postgresql" {
		return nil, errors.New("must have the form postgres://USER:PASSWORD@HOST:PORT/DATABASE")
	}
	// Otherwise a part of the password would be taken for the host or the database, and be shown in errors.
	if at := strings.LastIndexByte(rest, '@'); at >= 0 {
		if strings.ContainsAny(rest[:at], "@/?#") {
			return nil, errors.New("must have the characters @, /, ? and # in its password written as %40, %2F, %3F and %23")
		}
		rest = rest[at+1:]
	}
	lacksHost := rest == "" || strings.ContainsAny(rest[:1], "/?:")
	if lacksHost && !strings.Contains(rest, "host=") {
		return nil, errors.New("must name a host")
	}
	config, err := pgconn.ParseConfig(url)
	if invalid, ok := errors.AsType[*pgconn.ParseConfigError](err); ok {
		invalid.ConnString = ""
		reason := strings.TrimPrefix(invalid.Error(), "cannot parse ``: ")
		if strings.HasPrefix(reason, "failed to parse") { // the details quote the URL
			reason = "check its syntax, and write % as %25 and a space as %20"
		}
		return nil, errors.New("is invalid: " + reason)
	}
	return config, err
}

// requireAuthority allows only connections to a server whose certificate the authorities in a file have signed.
func requireAuthority(config *pgconn.Config, caFile string) error {
	trusted, err := outbound.TLS{CAFile: caFile}.Config()
	if err != nil {
		return err
	}
	var secure []*pgconn.FallbackConfig
	for _, host := range listHosts(config) {
		if host.TLSConfig != nil {
			verifyServer(host.TLSConfig, trusted, host.Host)
			secure = append(secure, host)
		}
	}
	if len(secure) == 0 {
		return errors.New("the URL turns TLS off")
	}
	config.Host, config.Port, config.TLSConfig = secure[0].Host, secure[0].Port, secure[0].TLSConfig
	config.Fallbacks = secure[1:]
	return nil
}

func verifyServer(c, trusted *tls.Config, host string) {
	c.RootCAs = trusted.RootCAs
	if c.VerifyPeerCertificate == nil { // sslmode=verify-ca has a check of its own, which ignores the name
		c.InsecureSkipVerify, c.ServerName = false, host
	}
}

// applyClientParameters handles the parameters of libpq that the driver does not know. It would send them to the server as settings,
// and the server would refuse the connection. The errors continue a sentence that begins with "url".
func applyClientParameters(config *pgconn.Config) error {
	for _, name := range []string{"sslcrl", "sslcrldir", "requirepeer"} {
		if takeParameter(config, name) != "" {
			return fmt.Errorf("has the parameter %s, which sinks do not support", name)
		}
	}
	if mode := takeParameter(config, "gssencmode"); mode != "" && mode != "disable" && mode != "prefer" {
		return errors.New("must have gssencmode=disable or prefer, because sinks encrypt only with TLS")
	}
	for _, name := range []string{"sslcompression", "gsslib", "gssdelegation", "load_balance_hosts", "fallback_application_name"} {
		takeParameter(config, name) // it makes no difference to a sink
	}
	return cmp.Or(applyKeepAlive(config), applyTLSVersions(config), applyHostAddresses(config))
}

func takeParameter(config *pgconn.Config, name string) string {
	value := config.RuntimeParams[name]
	delete(config.RuntimeParams, name)
	return value
}

func listHosts(config *pgconn.Config) []*pgconn.FallbackConfig {
	return append([]*pgconn.FallbackConfig{{Host: config.Host, Port: config.Port, TLSConfig: config.TLSConfig}}, config.Fallbacks...)
}

func applyKeepAlive(config *pgconn.Config) (err error) {
	takeNumber := func(name, fallback string) int {
		n, parseErr := strconv.ParseUint(cmp.Or(takeParameter(config, name), fallback), 10, 31)
		if parseErr != nil {
			err = fmt.Errorf("must have a whole number for %s", name)
		}
		return int(n)
	}
	dialer := &net.Dialer{KeepAlive: -1, KeepAliveConfig: net.KeepAliveConfig{
		Enable:   takeNumber("keepalives", "1") != 0,
		Idle:     time.Duration(takeNumber("keepalives_idle", "0")) * time.Second,
		Interval: time.Duration(takeNumber("keepalives_interval", "0")) * time.Second,
		Count:    takeNumber("keepalives_count", "0"),
	}}
	config.DialFunc = line.WrapDial(dialer.DialContext)
	return err
}

func applyTLSVersions(config *pgconn.Config) error {
	versions := map[string]uint16{"": 0, "tlsv1": tls.VersionTLS10, "tlsv1.1": tls.VersionTLS11, "tlsv1.2": tls.VersionTLS12, "tlsv1.3": tls.VersionTLS13}
	lowest, isLowestKnown := versions[strings.ToLower(takeParameter(config, "ssl_min_protocol_version"))]
	highest, isHighestKnown := versions[strings.ToLower(takeParameter(config, "ssl_max_protocol_version"))]
	if !isLowestKnown || !isHighestKnown {
		return errors.New("must have a version such as TLSv1.3 for ssl_min_protocol_version and ssl_max_protocol_version")
	}
	for _, host := range listHosts(config) {
		if host.TLSConfig != nil {
			host.TLSConfig.MinVersion, host.TLSConfig.MaxVersion = lowest, highest
		}
	}
	return nil
}

// applyHostAddresses replaces the lookup of the hosts. Their names are still used to verify certificates.
func applyHostAddresses(config *pgconn.Config) error {
	list := takeParameter(config, "hostaddr")
	if list == "" {
		return nil
	}
	hosts := slices.CompactFunc(listHosts(config), func(a, b *pgconn.FallbackConfig) bool { return a.Host == b.Host && a.Port == b.Port })
	addresses, byHost := strings.Split(list, ","), map[string][]string{}
	for i, address := range addresses {
		if _, err := netip.ParseAddr(address); err != nil || len(addresses) != len(hosts) {
			return errors.New("must have one IP address in hostaddr for each host")
		}
		byHost[hosts[i].Host] = append(byHost[hosts[i].Host], address)
	}
	config.LookupFunc = func(_ context.Context, host string) ([]string, error) { return byHost[host], nil }
	return nil
}
