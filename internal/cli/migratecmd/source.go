package migratecmd

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/textfile"
	"github.com/mqadmin/mqadmin/internal/cli/command"
)

// Environment variables with the credentials for VerneMQ.
const (
	usernameEnv = "VERNEMQ_USERNAME"
	passwordEnv = "VERNEMQ_PASSWORD"
	apiKeyEnv   = "VERNEMQ_API_KEY"
)

// dialTimeout limits the time to connect to VerneMQ.
const dialTimeout = 10 * time.Second

// source is the old broker.
type source struct {
	o                          *options
	listener                   string // the one of vernemq= to which MQTT connections go
	dial                       func(ctx context.Context, network, address string) (net.Conn, error)
	tls                        *tls.Config
	username, password, apiKey string
}

func newSource(f *command.Factory, o *options) (*source, error) {
	s := &source{
		o: o, listener: o.listListeners()[0], dial: f.Reach, tls: &tls.Config{MinVersion: tls.VersionTLS12},
		username: f.Getenv(usernameEnv), password: f.Getenv(passwordEnv), apiKey: f.Getenv(apiKeyEnv),
	}
	if s.dial == nil {
		s.dial = (&net.Dialer{Timeout: dialTimeout}).DialContext
	}
	if o.credentials != "" {
		if err := s.readCredentials(o.credentials); err != nil {
			return nil, command.Usage("--credentials: %v", err)
		}
	}
	if o.ca != "" {
		pool, err := readPool(o.ca)
		if err != nil {
			return nil, command.Usage("--vernemq-cacert: %v", err)
		}
		s.tls.RootCAs = pool
	}
	return s, nil
}

// withListener returns the same broker, reached through another listener.
func (s *source) withListener(listener string) *source {
	other := *s
	other.listener = listener
	return &other
}

func readPool(path string) (*x509.CertPool, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	pool, err := textfile.Pool(data)
	if err != nil {
		return nil, fmt.Errorf("%s contains no usable certificate: %w", path, err)
	}
	return pool, nil
}

// readCredentials takes lines of the form name = value. Errors do not repeat a line, which
// may be a secret.
func (s *source) readCredentials(path string) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	lines := bufio.NewScanner(bytes.NewReader(textfile.Decode(data)))
	for n := 1; lines.Scan(); n++ {
		line := strings.TrimSpace(lines.Text())
		if line == "" || line[0] == '#' {
			continue
		}
		name, value, ok := strings.Cut(line, "=")
		name = strings.ReplaceAll(strings.ToLower(strings.TrimSpace(name)), "_", "-")
		into := map[string]*string{"username": &s.username, "password": &s.password, "api-key": &s.apiKey}[name]
		if !ok || into == nil {
			return fmt.Errorf("%s:%d: expected a line of the form name = value, where name is username, password or api-key", path, n)
		}
		*into = strings.TrimSpace(value)
	}
	return lines.Err()
}

// name returns the name of the old broker, for messages.
func (s *source) name() string {
	if s.o.from == fromMosquitto {
		return "mosquitto"
	}
	return "VerneMQ"
}
