package config

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
)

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
