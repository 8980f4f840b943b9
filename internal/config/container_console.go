package config

import (
	"net/netip"
	"net/url"
	"slices"
	"strconv"
)

const (
	consolePortKey = "container.console_port"
	consoleURLKey  = "console.url"
	// imageConsole is the listener on which a container serves the web console and nothing else.
	imageConsole = "listener.http.console"
)

// addImageConsole lets the image serve the web console to its host. The console has a port of its own, because the default HTTP
// listener also serves metrics and the status page, which need no key.
func (b *builder) addImageConsole() {
	c := b.c
	port := c.Int(consolePortKey)
	isImage := c.String(containerKey) != ""
	hasOwnListeners := b.container != nil && b.container.hasLocal
	if !isImage || port == 0 || hasOwnListeners || c.IsWitness() || c.entries[imageConsole] != nil || c.hasOptions(imageConsole) {
		return
	}
	isInTheWay := func(l Listener) bool { return slices.Contains(l.HTTPModules, "console") || hasPort(l.Address, port) }
	if slices.ContainsFunc(c.listeners, isInTheWay) || hasPort(c.Address("admin.listener").Address, port) {
		return
	}
	b.setDefault(imageConsole, "0.0.0.0:"+strconv.Itoa(port))
	b.setDefault(imageConsole+".http_modules", "[console]")
	b.setDefault(consoleURLKey, "http://127.0.0.1:"+strconv.Itoa(port))
	l, _ := c.listener(imageConsole, c.entries[imageConsole])
	c.resolve(imageConsole, &l)
	l.IsOptional = true
	c.listeners = append(c.listeners, l)
	slices.SortFunc(c.listeners, compareListeners)
}

func hasPort(address string, port int) bool {
	a, err := netip.ParseAddrPort(address)
	return err == nil && int(a.Port()) == port
}

// checkOrigin accepts an empty text, or a URL that has only a scheme and a host.
func checkOrigin(v any) bool {
	text, _ := v.(string)
	u, err := url.Parse(text)
	if err != nil || text == "" {
		return err == nil
	}
	origin := u.Scheme + "://" + u.Host
	return (u.Scheme == "http" || u.Scheme == "https") && u.Hostname() != "" && (text == origin || text == origin+"/")
}
