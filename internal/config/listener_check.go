package config

import (
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/internal/base/cipherlist"
)

// httpModules are the modules that package web serves.
var httpModules = []string{
	"vmq_metrics_http", "vmq_health_http", "vmq_status_http", "vmq_http_mgmt_api", "vmq_http_v2_api", "vmq_http_pub", "rest_api", "console",
}

// checkListener returns errors for options that need others.
func (b *builder) checkListener(key string, l *Listener) {
	if l.TLS != nil && (l.TLS.CertFile == "" || l.TLS.KeyFile == "") {
		b.report.add(l.Origin, "%s needs a certificate: set listener.%s.certfile and listener.%s.keyfile", key, l.Type, l.Type)
	}
	if l.TLS != nil && l.TLS.RequireCertificate && l.TLS.CAFile == "" {
		b.report.add(l.Origin, "%s requires client certificates, but listener.%s.cafile is not set to verify them", key, l.Type)
	}
	if l.TLS != nil && !l.Cluster() {
		selection, _ := cipherlist.Select(l.TLS.Ciphers) // the listener reports an invalid list
		for _, text := range selection.Warnings {
			b.warn(key+".ciphers", b.c.Origin(key+".ciphers"), key+".ciphers: "+text)
		}
	}
	if l.Forwarded != nil && len(l.Forwarded.Trusted) == 0 {
		b.report.add(l.Origin, "%s accepts X-Forwarded-For, but no proxy is trusted: set %s.proxy_xff_trusted_intermediate to the addresses "+
			"of the proxies", key, key)
	}
	for _, module := range l.HTTPModules {
		if !slices.Contains(httpModules, module) {
			b.warn(key, l.Origin, fmt.Sprintf("%s: unknown HTTP module %s is ignored; the available modules are %s", key, module, strings.Join(httpModules, ", ")))
		}
	}
	b.checkChain(key, "auth_plugins", l.AuthPlugins)
	b.checkChain(key, "authz_plugins", l.AuthzPlugins)
}

// checkChain checks that each plugin in a listener's own list is enabled and listed only once.
func (b *builder) checkChain(listener, option string, plugins []string) {
	if len(plugins) == 0 {
		return
	}
	at := b.c.Origin(listener + "." + option)
	for i, name := range plugins {
		s, ok := lookup("plugins." + name)
		switch {
		case slices.Contains(plugins[:i], name):
			b.report.add(at, "%s.%s lists %s twice", listener, option, name)
		case !ok || s.Type != TypeFlag || strings.Contains(name, "."):
			b.report.add(at, "%s.%s: unknown plugin %q", listener, option, name)
		case !b.c.Flag("plugins." + name):
			b.report.add(at, "%s.%s lists %s, which is not enabled: set plugins.%s = on, or remove it from the list", listener, option, name, name)
		}
	}
}

// hasInvalidOption reports whether an error has already been found in an option of the listener at key.
func (b *builder) hasInvalidOption(key string) bool {
	for k, e := range b.c.entries {
		if e.bad && strings.HasPrefix(k, "listener.") && (strings.HasPrefix(k, key+".") || countPlaceholders(e.set.words) == 0) {
			return true
		}
	}
	return false
}

// optionHasListener finds options of a listener that has no address. VerneMQ's
// packages ship such lines, so they are only warned about.
func (b *builder) optionHasListener(key string, e *entry) {
	w := e.set.words
	if len(w) < 4 || w[0] != "listener" || w[2] != "$name" {
		return
	}
	words := splitKey(key)
	parent := strings.Join(words[:3], ".")
	if b.c.entries[parent] == nil {
		e.idle = true
		b.warn(key, e.at, key+" has no effect: there is no listener "+parent+"; to open one, add "+parent+" = ip:port")
	}
}

// dropCoveredListeners leaves out a listener whose address another one of the same type serves
// already. VerneMQ starts with such a pair too, and opens one of them. A listener with options of its
// own stays, so that sameAddress refuses it: its clients would get the rules of the other one.
func (b *builder) dropCoveredListeners() {
	c := b.c
	for i, l := range slices.Backward(c.listeners) {
		by := slices.IndexFunc(c.listeners, func(o Listener) bool { return o.Type == l.Type && o.Name != l.Name && o.covers(l) })
		if by < 0 || c.hasOptions(l.key()) {
			continue
		}
		if o := c.listeners[by]; l.Origin.Kind != FromDefault {
			b.warn(l.key(), l.Origin, fmt.Sprintf("%s is not opened, because %s listens on %s, which includes %s", l.key(), o.key(), o.Address, l.Address))
		}
		c.listeners = slices.Delete(c.listeners, i, i+1)
	}
}

func (l Listener) key() string {
	return "listener." + l.Type + "." + strings.ReplaceAll(l.Name, ".", `\.`)
}

// covers reports whether l accepts every connection to the address of other.
func (l Listener) covers(other Listener) bool {
	if l.Network != "tcp" || other.Network != "tcp" {
		return l.Address == other.Address
	}
	host, port, _ := net.SplitHostPort(l.Address)
	otherHost, otherPort, _ := net.SplitHostPort(other.Address)
	return port == otherPort && port != "0" && (host == otherHost || isWildcard(host))
}

// hasOptions reports whether a listener has options of its own.
func (c *Config) hasOptions(listener string) bool {
	for key := range c.entries {
		if strings.HasPrefix(key, listener+".") {
			return true
		}
	}
	return false
}

// warnOfUnreachableNode reports a node that has seeds on other machines, which cannot connect back to it.
func (b *builder) warnOfUnreachableNode() {
	c := b.c
	seeds := c.entries[seedsKey]
	isOpen := func(l Listener) bool { return l.Cluster() && !l.Loopback() }
	if seeds == nil || seeds.bad || c.entries["cluster.announced_address"] != nil || slices.ContainsFunc(c.listeners, isOpen) {
		return
	}
	for seed := range strings.SplitSeq(seeds.value, ",") {
		host := strings.TrimSpace(seed[strings.LastIndexByte(seed, '@')+1:])
		if h, _, err := net.SplitHostPort(host); err == nil {
			host = h
		}
		if a, err := netip.ParseAddr(host); host != "localhost" && (err != nil || !a.IsLoopback()) {
			b.warn(seedsKey, seeds.at, "this node cannot form a cluster with "+host+" while this node's cluster port is on "+
				"loopback: set listener.vmq.clustering and nodename to an address that other machines can reach, and set "+
				"distributed_cookie")
			return
		}
	}
}

// sameAddress finds two listeners that cannot both be opened: at one address, or at one
// port of which one takes every address.
func (b *builder) sameAddress() {
	type place struct{ key, host, port string }
	var seen []place
	add := func(key, network, address string, at Origin) {
		p := place{key: key, host: address}
		if network == "tcp" {
			p.host, p.port, _ = net.SplitHostPort(address)
		}
		if p.port == "0" {
			return
		}
		for _, first := range seen {
			switch {
			case first.port != p.port:
			case first.host == p.host:
				b.report.add(at, "%s and %s both listen on %s; remove one or give it another port", first.key, key, address)
				return
			case p.port != "" && (isWildcard(first.host) || isWildcard(p.host)):
				b.report.add(at, "%s and %s both listen on port %s, and %s includes all addresses; remove one or give it another port",
					first.key, key, p.port, wildcardOf(first.host, p.host))
				return
			}
		}
		seen = append(seen, p)
	}
	for _, l := range b.c.listeners {
		add(l.key(), l.Network, l.Address, l.Origin)
	}
	if e := b.c.entries["admin.listener"]; e != nil && !e.bad {
		a, _ := e.parsed.(Address)
		add(e.key, a.Network, a.Address, e.at)
	}
}

func isWildcard(host string) bool {
	a, err := netip.ParseAddr(host)
	return err == nil && a.IsUnspecified()
}

func wildcardOf(a, b string) string {
	if isWildcard(a) {
		return a
	}
	return b
}

// RunListener returns the listener that lines of a file would make: one of a
// type at an address, with options of its own over those of the settings. It
// is checked as the file is; an error names the option.
func (c *Config) RunListener(listenerType, address string, options map[string]string) (Listener, error) {
	if !slices.Contains(allTypes, listenerType) {
		return Listener{}, &runtimeError{fmt.Sprintf("unknown listener type %q", listenerType), ErrValue}
	}
	name := strings.Map(func(r rune) rune {
		if r == '-' || r >= '0' && r <= '9' || r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' {
			return r
		}
		return '_'
	}, address)
	key := "listener." + listenerType + "." + name
	d := c.clone()
	d.listeners = nil
	for k := range d.entries { // another one at the address, perhaps stopped and deleted by now
		if k == key || strings.HasPrefix(k, key+".") {
			delete(d.entries, k)
		}
	}
	at := Origin{Kind: FromRuntime}
	b := builder{opts: &Options{}, report: &report{}, c: d}
	b.opts.defaults()
	for option, value := range options {
		if _, ok := lookup(key + "." + option); !ok {
			b.report.add(at, "%s is not an option of %s listeners", option, listenerType)
			continue
		}
		b.set(key+"."+option, value, at, at)
	}
	b.set(key, address, at, at)
	var own []*entry
	for _, k := range sorted(maps.Keys(d.entries)) {
		if k == key || strings.HasPrefix(k, key+".") {
			own = append(own, d.entries[k])
		}
	}
	for _, e := range own {
		b.parse(e)
	}
	l, _ := d.listener(key, d.entries[key])
	if !b.hasInvalidOption(key) && !d.entries[key].bad {
		d.resolve(key, &l)
		b.checkListener(key, &l)
	}
	for _, e := range own {
		b.applyStatus(e)
	}
	if err := b.report.err(); err != nil {
		var lines []string
		for _, e := range b.report.errs {
			lines = append(lines, strings.ReplaceAll(e.Msg, key+".", ""))
		}
		return Listener{}, &runtimeError{strings.ReplaceAll(strings.Join(lines, "; "), key, address), ErrValue}
	}
	return l, nil
}
