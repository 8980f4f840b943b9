package setup

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

// Host is an IP address or a DNS name in its canonical form. It is safe to use as a file name and as an argument of a command.
type Host string

var dnsName = regexp.MustCompile(`^([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\.)*[a-z]([a-z0-9-]{0,61}[a-z0-9])?$`)

const maxNameLength = 253

// ParseHosts checks and normalizes a list of different hosts.
func ParseHosts(words []string) ([]Host, error) {
	var hosts []Host
	for _, word := range words {
		h, err := parseHost(strings.TrimSpace(word))
		if err != nil {
			return nil, err
		}
		if slices.Contains(hosts, h) {
			return nil, fmt.Errorf("the host %s is listed twice", h)
		}
		hosts = append(hosts, h)
	}
	return hosts, nil
}

func parseHost(word string) (Host, error) {
	if ip, err := netip.ParseAddr(word); err == nil {
		if ip = ip.Unmap(); ip.IsUnspecified() || ip.IsMulticast() || ip.Zone() != "" {
			return "", fmt.Errorf("%s is not an address at which other machines can reach a host", word)
		}
		return Host(ip.String()), nil
	}
	name := strings.ToLower(word)
	if len(name) > maxNameLength || !dnsName.MatchString(name) {
		return "", fmt.Errorf("%q is not an IP address or a host name; give the host without a user or a port", word)
	}
	return Host(name), nil
}

// IsLoopback reports whether only this machine can reach the host.
func (h Host) IsLoopback() bool { return h.listenIP().IsLoopback() }

// listenIP returns the address for the host's listeners. The addresses behind a name are unknown here, so those listen on all.
func (h Host) listenIP() netip.Addr {
	if ip, err := netip.ParseAddr(string(h)); err == nil {
		return ip
	}
	if h == "localhost" {
		return netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	return netip.IPv4Unspecified()
}

// checkReachable returns an error unless the hosts can reach each other, and their listeners can be opened together.
func checkReachable(hosts []Host) error {
	for i, h := range hosts {
		if h.IsLoopback() != hosts[0].IsLoopback() {
			return fmt.Errorf("%s and %s cannot reach each other, because only one of them is a loopback address", hosts[0], h)
		}
		hasSameIP := func(other Host) bool { return other.listenIP() == h.listenIP() }
		if h.IsLoopback() && slices.ContainsFunc(hosts[:i], hasSameIP) {
			return errors.New("localhost and 127.0.0.1 are the same host; use 127.0.0.2 for a second node")
		}
	}
	return nil
}

// JoinHosts lists hosts with a separator.
func JoinHosts(hosts []Host, separator string) string {
	words := make([]string, len(hosts))
	for i, h := range hosts {
		words[i] = string(h)
	}
	return strings.Join(words, separator)
}
