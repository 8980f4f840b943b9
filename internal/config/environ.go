package config

import (
	"slices"
	"strings"
)

// envPrefix begins the environment variables that set something; dockerPrefix those
// of VerneMQ's container images, over which the former win.
const (
	envPrefix    = "BROKER_"
	dockerPrefix = "DOCKER_VERNEMQ_"
)

// envReserved are BROKER_ variables that are not settings.
var envReserved = []string{"BROKER_CONFIG"}

// readEnvironment reads BROKER_LISTENER__TCP__DEFAULT=… as listener.tcp.default.
// A variable that fits no setting is warned about only: Kubernetes, for one,
// injects BROKER_SERVICE_HOST beside a service of that name.
func (b *builder) readEnvironment() {
	for _, prefix := range []string{dockerPrefix, envPrefix} {
		for _, pair := range slices.Sorted(slices.Values(b.opts.Environ)) {
			name, value, _ := strings.Cut(pair, "=")
			rest, ok := strings.CutPrefix(name, prefix)
			if ok && !slices.Contains(envReserved, name) && !strings.HasPrefix(name, dockerUser) {
				b.readVariable(name, prefix, rest, value)
			}
		}
	}
}

// readVariable applies one variable of the environment, whose name continues with rest after its
// prefix.
func (b *builder) readVariable(name, prefix, rest, value string) {
	key := canonicalKey(strings.ToLower(strings.ReplaceAll(rest, "__", ".")))
	at := Origin{Kind: FromEnvironment, Name: name}
	if _, known := lookup(key); !known {
		key = foldedKey(key)
	}
	if s, known := lookup(key); prefix == dockerPrefix && (!known || !s.Secret) {
		value = unquote(strings.TrimFunc(value, isBlank)) // VerneMQ's images write the value into a file
	}
	switch {
	case prefix == dockerPrefix && rest == "DISCOVERY_NODE":
		if key = seedsKey; value == "" {
			return
		}
	case prefix == dockerPrefix && isDiscoveryVariable(rest):
		if b.container == nil {
			b.warn(name, at, "has an effect only with the configuration file of the container image; "+
				"to make this node join a cluster, list all nodes in BROKER_CLUSTER__SEEDS")
		}
		return
	case prefix == dockerPrefix && b.container != nil && b.container.ignoresVariable(key):
		b.warn(name, at, "is ignored, as in VerneMQ, because "+b.container.path(localFile)+" exists")
		return
	case key == "":
		b.warn(name, at, "does not match any setting and is ignored; for example, "+prefix+"LISTENER__TCP__DEFAULT sets listener.tcp.default")
		return
	case prefix == dockerPrefix && key == "nodename" && !strings.Contains(value, "@"):
		value = "VerneMQ@" + value // the images take the host alone
	}
	b.set(key, value, at, at)
	b.warnOfInvisible(key, value, at)
	if strings.Contains(value, "$(<") { // reading the file now would change the cookie of a cluster that runs with this text
		b.warn(name, at, "contains $(<file), which reads a file only in the configuration file; "+
			"here the text itself is the value, so move the setting there")
	}
}

// isDiscoveryVariable reports whether VerneMQ's images use a variable to find their cluster.
func isDiscoveryVariable(name string) bool {
	for _, prefix := range []string{"DISCOVERY_", "KUBERNETES", "SWARM", "COMPOSE"} {
		if strings.HasPrefix(name, prefix) {
			return true
		}
	}
	return false
}

// foldedKey finds the few keys that hold capital letters.
func foldedKey(lower string) string {
	for _, s := range settings().all {
		if strings.ToLower(s.Key) == lower {
			return s.Key
		}
	}
	return ""
}

// ownUser and dockerUser begin a variable with the password of the user that its name ends in. ownUser does not begin with
// envPrefix, because the settings user_quota.* have variables of that form.
const (
	ownUser    = "MQADMIN_USER_"
	dockerUser = dockerPrefix + "USER_"
)

// DockerUsers returns the passwords from the variables MQADMIN_USER_name and DOCKER_VERNEMQ_USER_name, by name in lower case.
// If a user has both, the first applies.
func DockerUsers(environ []string) map[string]string {
	users := map[string]string{}
	for _, prefix := range []string{dockerUser, ownUser} {
		for _, pair := range environ {
			name, password, _ := strings.Cut(pair, "=")
			if user, ok := strings.CutPrefix(name, prefix); ok && user != "" {
				users[strings.ToLower(user)] = password
			}
		}
	}
	return users
}
