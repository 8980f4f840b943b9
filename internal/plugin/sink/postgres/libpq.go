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

	"github.com/mqadmin/mqadmin/internal/plugin/sink/line"
)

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
