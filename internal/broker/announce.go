package broker

import (
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/mqadmin/mqadmin/internal/config"
)

// announcedAddress returns the address under which other nodes dial a cluster port that listens on
// an address. A port on all addresses is announced with the host of nodename, which operators pass
// to `cluster join`, or else with an address of this machine, as a wildcard address would lead
// another machine to itself.
func announcedAddress(listens string, cfg *config.Config, nodeName string, addresses func() ([]net.Addr, error)) (string, error) {
	if set := cfg.String("cluster.announced_address"); set != "" {
		if err := checkAnnounced(set); err != nil {
			return "", err
		}
		return set, nil
	}
	host, port, err := net.SplitHostPort(listens)
	if err != nil || !isWildcard(host) {
		return listens, nil //nolint:nilerr // an address without a port is announced unchanged
	}
	_, named, _ := strings.Cut(nodeName, "@")
	named = strings.Trim(named, "[]")
	if named == "" || isWildcard(named) || isLoopback(named) {
		if own := ownAddress(addresses); own != "" {
			named = own
		}
	}
	if named == "" || isWildcard(named) {
		named = "127.0.0.1"
	}
	return net.JoinHostPort(named, port), nil
}

// checkAnnounced returns an error for a cluster.announced_address that cannot be dialled.
func checkAnnounced(set string) error {
	host, port, err := net.SplitHostPort(set)
	if n, e := strconv.ParseUint(port, 10, 16); err != nil || e != nil || n == 0 || host == "" || isWildcard(host) {
		return fmt.Errorf("cluster.announced_address = %s: expected the host:port that other nodes connect to, such as 192.168.100.123:44053", set)
	}
	return nil
}

func isWildcard(host string) bool {
	ip := net.ParseIP(host)
	return ip != nil && ip.IsUnspecified()
}

func isLoopback(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// ownAddress returns the first address of this machine that other machines can dial, IPv4 before
// IPv6.
func ownAddress(addresses func() ([]net.Addr, error)) string {
	if addresses == nil {
		return ""
	}
	list, err := addresses()
	if err != nil {
		return ""
	}
	six := ""
	for _, a := range list {
		n, ok := a.(*net.IPNet)
		if !ok || !n.IP.IsGlobalUnicast() {
			continue
		}
		if n.IP.To4() != nil {
			return n.IP.String()
		}
		if six == "" {
			six = n.IP.String()
		}
	}
	return six
}
