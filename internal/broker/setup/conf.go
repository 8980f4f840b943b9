package setup

import (
	"bytes"
	_ "embed" // for confTemplate
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"text/template"

	"github.com/mqadmin/mqadmin/internal/base/textfile"
)

//go:embed broker.conf.tmpl
var confTemplate string

// PairSize is the only number of data nodes for which the netsplit settings are on.
const PairSize = 2

// NetsplitSettings returns the settings that let a node serve clients without a majority.
func NetsplitSettings() []string {
	return []string{
		"allow_register_during_netsplit", "allow_publish_during_netsplit", "allow_subscribe_during_netsplit", "allow_unsubscribe_during_netsplit",
	}
}

// Listener is the name of an optional listener for other machines.
type Listener string

// The values of Listener.
const (
	Health  Listener = "health"
	Metrics Listener = "metrics"
	REST    Listener = "rest"
)

var optionalListener = regexp.MustCompile(`(?m)^\s*listener\.https?\.(health|metrics|rest)\s*=`)

// readListeners returns the optional listeners of a host.
func (d Dir) readListeners(h Host) (listeners []Listener, _ error) {
	text, err := os.ReadFile(d.Path(string(h), ConfFile))
	for _, match := range optionalListener.FindAllSubmatch(textfile.Decode(text), -1) {
		listeners = append(listeners, Listener(match[1]))
	}
	return listeners, err
}

var witnessRole = regexp.MustCompile(`(?m)^\s*cluster\.role\s*=\s*witness\b`)

// selectWitnesses returns those hosts whose files give them that role.
func (d Dir) selectWitnesses(hosts []Host) (witnesses []Host, _ error) {
	for _, h := range hosts {
		text, err := os.ReadFile(d.Path(string(h), ConfFile))
		if err != nil {
			return nil, err
		}
		if witnessRole.Match(textfile.Decode(text)) {
			witnesses = append(witnesses, h)
		}
	}
	return witnesses, nil
}

// conf has the data of the template.
type conf struct {
	Host             Host
	Seeds            string
	IsWitness        bool
	IsPair           bool
	NetsplitSettings []string
	Folder           string
	Listeners        []Listener
}

// Has reports whether the host gets an optional listener.
func (c conf) Has(l Listener) bool { return slices.Contains(c.Listeners, l) }

// Listen returns the address of a listener for other machines.
func (c conf) Listen(port uint16) netip.AddrPort { return netip.AddrPortFrom(c.Host.listenIP(), port) }

// ListenLocally returns the address of a listener for this machine. Nodes that share a machine each use their own address.
func (c conf) ListenLocally(port uint16) netip.AddrPort {
	if c.Host.IsLoopback() {
		return c.Listen(port)
	}
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), port)
}

// renderConf returns the configuration file of one host of a cluster.
func (d Dir) renderConf(h Host, r Result) ([]byte, error) {
	folder, err := filepath.Abs(d.Folder(h))
	if err != nil {
		return nil, err
	}
	isQuotable := !strings.ContainsAny(folder, "'\r\n") && !strings.Contains(folder, "$(")
	if h.IsLoopback() && !isQuotable {
		return nil, fmt.Errorf("the path %q cannot be written into a configuration file; choose another directory", folder)
	}
	t, err := template.New(ConfFile).Parse(confTemplate)
	if err != nil {
		return nil, err
	}
	var text bytes.Buffer
	err = t.Execute(&text, conf{
		Host: h, Seeds: JoinHosts(r.Cluster, ", "), IsPair: r.IsPair(), NetsplitSettings: NetsplitSettings(), Folder: folder,
		Listeners: r.Listeners, IsWitness: slices.Contains(r.Witnesses, h),
	})
	return text.Bytes(), err
}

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
