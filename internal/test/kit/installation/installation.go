// Package installation defines the cluster from which the fault tests start: the files that "broker init" writes, and the commands
// of the README. A test that sets up anything else would miss the faults that only a user's cluster has.
package installation

import (
	"fmt"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/broker/setup"
)

// The login of all clients.
const (
	User     = "alice"
	Password = "secret"
)

// DeniedFilter has a deny rule. No test uses its topics, but the rule makes the broker check each delivery.
const DeniedFilter = "jobs/secret/#"

const lifetime = 365 * 24 * time.Hour // of the certificates

// WriteFiles does the work of "broker init" for data nodes on these hosts, and for a witness unless that is empty. The
// certificates also get the names, as with --name.
func WriteFiles(dir string, hosts []setup.Host, witness setup.Host, names ...setup.Host) (setup.Dir, error) {
	var o setup.Options
	if witness != "" {
		o.Witnesses = []setup.Host{witness}
	}
	all := slices.Concat(hosts, o.Witnesses)
	if _, err := setup.Dir(dir).Create(all, setup.Certificates{Names: names, Lifetime: lifetime}, o); err != nil {
		return "", fmt.Errorf("writing the files of the cluster: %w", err)
	}
	return setup.Dir(dir), nil
}

// AddHost does the work of "broker init --add".
func AddHost(dir setup.Dir, host setup.Host, isWitness bool, names ...setup.Host) error {
	hosts := []setup.Host{host}
	var o setup.Options
	if isWitness {
		o.Witnesses = hosts
	}
	if _, err := dir.Add(hosts, setup.Certificates{Names: names, Lifetime: lifetime}, o); err != nil {
		return fmt.Errorf("writing the files of %s: %w", host, err)
	}
	return nil
}

// Command is a line of mqadmin.
type Command struct {
	Args []string
	// Input is its standard input.
	Input string
}

// ListCommands returns the commands that prepare a new cluster for clients that use these topic filters, besides the README's.
// The quota is far above what any test needs, so it is counted but refuses nobody.
func ListCommands(filters ...string) []Command {
	commands := []Command{
		AddUser(User),
		{Args: []string{"user", "set", "name=" + User, "max-connections=100000", "max-sessions=100000"}},
		{Args: []string{"acl", "add", "user=" + User, "topic=" + DeniedFilter, "access=deny"}},
		Allow(User, "jobs/#"),
	}
	for _, filter := range filters {
		commands = append(commands, Allow(User, filter))
	}
	return commands
}

// AddUser returns the command that adds a user with Password.
func AddUser(name string) Command {
	return Command{Args: []string{"user", "add", "name=" + name, "--password-stdin"}, Input: Password + "\n"}
}

// Allow returns the command that lets a user publish and subscribe.
func Allow(user, filter string) Command {
	return Command{Args: []string{"acl", "add", "user=" + user, "topic=" + filter, "access=readwrite"}}
}

// AddGroup returns the command that declares a group. It has the defaults, except for options such as "policy=by_topic".
func AddGroup(name, filter string, options ...string) Command {
	return Command{Args: append([]string{"group", "add", "name=" + name, "topic=" + filter}, options...)}
}
