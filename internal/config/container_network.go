package config

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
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

// siblingPods is the number of further pods of a StatefulSet that a new pod asks for their cluster.
// If a majority of up to 16 pods runs, one of them is among these or is the first pod.
const siblingPods = 8

// statefulPod matches the name of a pod of a StatefulSet.
var statefulPod = regexp.MustCompile(`^(.+)-\d+$`)

// configureCluster names the node, finds its seeds, and opens the cluster port if a secret protects it.
func (k *container) configureCluster() {
	host := k.address.String()
	if name := dockerPrefix + "DISCOVERY_KUBERNETES"; k.opts.getenv(name) != "" {
		host = cmp.Or(k.discoverPods(variableOrigin(name)), host)
	}
	if name := dockerPrefix + "SWARM"; k.opts.getenv(name) != "" {
		if e := k.c.entries[seedsKey]; e != nil && e.at.Name == dockerPrefix+"DISCOVERY_NODE" {
			e.value = "tasks." + e.value // the name of the service itself is a virtual address
		}
		k.warn(name, variableOrigin(name), "a stopped task remains a member of the cluster; remove it with `vmq-admin cluster leave node=NAME -k`")
	}
	for _, name := range []string{dockerPrefix + "KUBERNETES_INSECURE", dockerPrefix + "KUBERNETES_ISTIO_ENABLED"} {
		if k.opts.getenv(name) != "" {
			k.warn(name, variableOrigin(name), "has no effect: the broker does not use the Kubernetes API; it retries until it reaches the other pods")
		}
	}
	// VerneMQ's image replaces the host of every name that begins with VerneMQ@.
	if e := k.c.entries["nodename"]; e == nil || e.at.Kind == FromFile && strings.HasPrefix(e.value, "VerneMQ@") {
		k.setDefault("nodename", "VerneMQ@"+host)
		if e := k.c.entries[seedsKey]; e != nil && host == k.address.String() {
			k.warn("nodename", e.at, "the node is named after its IP address. "+
				"The node cannot start if its container restarts with the former address of another node. "+
				"To avoid this, give the containers fixed addresses, or set "+dockerPrefix+"NODENAME to each container's DNS name")
		}
	}
	k.openClusterPort()
}

// openClusterPort opens the cluster port to other containers, but never with VerneMQ's public cookie.
func (k *container) openClusterPort() {
	hasOwnPort := false
	for key, e := range k.c.entries {
		if _, ok := parseListenerAddress(e); ok && strings.HasPrefix(key, "listener.vmq") {
			if strings.HasPrefix(key, "listener.vmqs.") {
				return // certificates protect the port
			}
			hasOwnPort = hasOwnPort || key != clusterListener || k.isFromVariable(key)
		}
	}
	cookie := k.c.entries[CookieKey]
	if cookie != nil && cookie.value == publicCookie && !(hasOwnPort && k.isFromVariable(CookieKey)) {
		delete(k.c.entries, CookieKey)
		cookie = nil
	}
	const remedy = "set " + cookieVariable + " to the same 16 or more random characters in all containers; " +
		"VerneMQ's default cookie is public and is not accepted"
	seeds := k.c.entries[seedsKey]
	switch {
	case cookie != nil && cookie.value != "":
		if !hasOwnPort {
			k.addListener(clusterListener, 44053, true)
		}
	case seeds != nil:
		k.report.add(seeds.at, "a cluster needs a secret: %s", remedy)
	case !hasOwnPort:
		delete(k.c.entries, clusterListener)
		k.warn(CookieKey, k.at, "no other container can join this node, because its cluster port is on loopback; for a cluster, "+remedy)
	}
}

// discoverPods makes the pods of this StatefulSet the seeds and returns the DNS name of this pod, or ""
// if it has none. Only the first pod is required, so only that one can begin a cluster, and it does so
// only if no other pod has one.
func (k *container) discoverPods(at Origin) string {
	pod := cmp.Or(k.opts.getenv("MY_POD_NAME"), k.opts.getenv("HOSTNAME"))
	set, domain := statefulPod.FindStringSubmatch(pod), k.findPodDomain(pod)
	if set == nil || domain == "" {
		k.warn(at.Name, at, fmt.Sprintf("this node will not join a cluster: %q is not a pod of a StatefulSet with a serviceName; "+
			"use a StatefulSet, or list the nodes in BROKER_CLUSTER__SEEDS", pod))
		return ""
	}
	if k.c.entries[seedsKey] == nil {
		seeds := []string{set[1] + "-0." + domain}
		for i := 1; i <= siblingPods; i++ {
			seeds = append(seeds, fmt.Sprintf("%s-%d.%s?", set[1], i, domain))
		}
		k.setVerbatim(seedsKey, strings.Join(seeds, ", "), at)
		k.warn(at.Name, at, "the cluster consists of the pods of the StatefulSet "+set[1]+", found by DNS; "+
			"label selectors have no effect. If the readiness probe is /health, the headless service needs publishNotReadyAddresses. "+
			"A pod that has lost its data can rejoin only while a majority of the pods is running. "+
			"Use persistent volumes, or run at least three replicas")
	}
	return pod + "." + domain
}

// findPodDomain returns SERVICE.NAMESPACE.svc.CLUSTER for a pod. The kubelet writes the full name of
// the pod into /etc/hosts, and VerneMQ's variables override its parts.
func (k *container) findPodDomain(pod string) string {
	var service, namespace, cluster string
	for _, line := range k.opts.readFields("/etc/hosts") {
		if len(line) < 2 {
			continue
		}
		if labels := strings.SplitN(line[1], ".", 5); len(labels) == 5 && labels[0] == pod && labels[3] == "svc" {
			service, namespace, cluster = labels[1], labels[2], labels[4]
		}
	}
	variable := func(name string) string { return k.opts.getenv(dockerPrefix + "KUBERNETES_" + name) }
	service, namespace = cmp.Or(variable("SUBDOMAIN"), service), cmp.Or(variable("NAMESPACE"), namespace)
	if service == "" || namespace == "" {
		return ""
	}
	return service + "." + namespace + ".svc." + cmp.Or(variable("CLUSTER_NAME"), cluster, "cluster.local")
}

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
