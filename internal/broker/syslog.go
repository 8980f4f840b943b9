package broker

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/textfile"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
)

// LogOptions reads the settings of the log.
func LogOptions(c *config.Config) (logging.Options, error) {
	o, err := c.Logging()
	if err != nil {
		return o, err
	}
	return o, syslogDial(c, &o.Syslog)
}

// syslogDial gives the log its way to syslog, local or remote.
func syslogDial(c *config.Config, s *logging.Syslog) error {
	if !c.Flag("log.syslog") {
		return nil
	}
	host := c.String("log.syslog.remote.host")
	if host == "" {
		s.Dial = dialLocalSyslog
		return nil
	}
	s.Host, _ = os.Hostname() // the header has room for none
	address := net.JoinHostPort(host, strconv.Itoa(c.Int("log.syslog.remote.port")))
	protocol := c.Enum("log.syslog.remote.protocol")
	if protocol != "tls" {
		s.Dial = func(ctx context.Context) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, protocol, address)
		}
		return nil
	}
	file := c.String("log.syslog.remote.tls.cafile")
	data, err := os.ReadFile(file)
	if err != nil {
		return fmt.Errorf("log.syslog.remote.tls.cafile: %w", err)
	}
	pool, err := textfile.Pool(data)
	if err != nil {
		return fmt.Errorf("log.syslog.remote.tls.cafile: %s: %w", file, err)
	}
	d := &tls.Dialer{Config: &tls.Config{RootCAs: pool, ServerName: host, MinVersion: tls.VersionTLS12}}
	s.Dial = func(ctx context.Context) (net.Conn, error) { return d.DialContext(ctx, "tcp", address) }
	return nil
}

// Severities of RFC 5424 that the event log of Windows distinguishes.
const (
	severityError   = 3
	severityWarning = 4
	severityInfo    = 6
)

// splitSyslog takes the priority off a message.
func splitSyslog(line string) (severity int, text string) {
	number, rest, ok := strings.Cut(strings.TrimPrefix(line, "<"), ">")
	priority, err := strconv.Atoi(number)
	if !ok || err != nil {
		return severityInfo, line
	}
	return priority % 8, rest
}
