package config

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"strings"
)

// findAddress chooses the IP address of the container: the one that a variable names, or the first
// one of the interface with the default route. Without a network it is 127.0.0.1.
func (k *container) findAddress() {
	const addressVariable, deviceVariable = "DOCKER_IP_ADDRESS", "DOCKER_NET_INTERFACE"
	k.address = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	text, device := k.opts.getenv(addressVariable), k.opts.getenv(deviceVariable)
	k.isPinned = text != "" || device != ""
	if !k.isPinned && k.opts.getenv(dockerPrefix+"SWARM") != "" {
		text = k.opts.findHostAddress(k.opts.getenv("HOSTNAME")) // the default route of a task does not lead to other hosts
	}
	if text != "" {
		if a, err := netip.ParseAddr(text); err == nil {
			k.address = a
		} else {
			k.report.add(variableOrigin(addressVariable), "expected an IP address, found %q", shorten(text))
		}
		return
	}
	list, err := k.opts.Addresses(cmp.Or(device, k.opts.findDefaultDevice()))
	var found netip.Addr
	for _, a := range list {
		p, err := netip.ParsePrefix(a.String())
		isUsable := err == nil && (p.Addr().IsGlobalUnicast() || device != "" && p.Addr().IsLoopback())
		if isUsable && (!found.IsValid() || found.Is6() && p.Addr().Is4()) {
			found = p.Addr()
		}
	}
	switch {
	case found.IsValid():
		k.address = found
	case device != "":
		k.report.add(variableOrigin(deviceVariable), "the container has no interface %q with an IP address", shorten(device))
	case err != nil:
		k.report.add(k.at, "finding the IP address of the container: %v; set %s", err, addressVariable)
	}
}

// deviceAddresses returns the addresses of a network interface, or of all for "".
func deviceAddresses(device string) ([]net.Addr, error) {
	if device == "" {
		return net.InterfaceAddrs()
	}
	i, err := net.InterfaceByName(device)
	if err != nil {
		return nil, err
	}
	return i.Addrs()
}

// findDefaultDevice returns the interface of the default route, "" if there is none.
func (o *Options) findDefaultDevice() string {
	const destination, mask, zero = 1, 7, "00000000"
	for _, route := range o.readFields("/proc/net/route") {
		if len(route) > mask && route[destination] == zero && route[mask] == zero {
			return route[0]
		}
	}
	return ""
}

// findHostAddress returns the address of a host in /etc/hosts, "" if it has none.
func (o *Options) findHostAddress(host string) string {
	for _, line := range o.readFields("/etc/hosts") {
		if len(line) > 1 && line[0][0] != '#' && slices.Contains(line[1:], host) {
			return line[0]
		}
	}
	return ""
}

// findMounts returns the mount points at or below dir.
func (o *Options) findMounts(dir string) []string {
	const point = 4
	var points []string
	for _, mount := range o.readFields("/proc/self/mountinfo") {
		if len(mount) > point && strings.HasPrefix(mount[point]+"/", dir+"/") {
			points = append(points, mount[point])
		}
	}
	return points
}

// readFields returns the words of each line of a table of the system, and nothing if the system has no such table.
func (o *Options) readFields(path string) [][]string {
	data, _ := o.ReadFile(path)
	var lines [][]string
	for line := range strings.Lines(string(data)) {
		lines = append(lines, strings.Fields(line))
	}
	return lines
}
