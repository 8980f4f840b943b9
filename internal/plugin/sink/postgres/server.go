package postgres

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/mqadmin/mqadmin/internal/base/outbound"
	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/plugin/pghosts"
	"github.com/mqadmin/mqadmin/internal/plugin/sink"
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
