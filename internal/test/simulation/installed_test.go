package simulation_test

import (
	"fmt"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/test/kit/installation"
	"github.com/mqadmin/mqadmin/internal/test/simulation"
	"github.com/mqadmin/mqadmin/internal/test/simulation/record"
)

// This file has the commands with which the operator of a strict plan sets the cluster up.

func (w *workload) newClient(id string, version byte, durable bool) *simulation.Client {
	cl := w.c.Client(id, version, durable)
	if w.plan.isStrict {
		cl.User, cl.Password = installation.User, installation.Password
	}
	return cl
}

// runCommands is for a cluster that is whole, in which no command may fail.
func (w *workload) runCommands(commands ...installation.Command) {
	for _, command := range commands {
		if err := w.c.Nodes[0].Run(command); err != nil {
			w.fail(record.KindOperator, "%v", err)
			return
		}
	}
}

// addDefaultGroup runs "group add", and returns the declaration that it has stored.
func (w *workload) addDefaultGroup(key groupinfo.Key, options ...string) groupinfo.Declaration {
	w.runCommands(installation.AddGroup(key.Name, key.Filter, options...))
	d := groupinfo.NewDeclaration(key)
	if stored := w.c.Nodes[0].Parts().Meta.View().Declaration(key); stored != nil {
		d = *stored
	}
	w.declared[key.Name] = d
	return d
}

// changeAccounts adds users and their rules in turn, on any node, until the events are over. These commands may fail during an event.
func (w *workload) changeAccounts() {
	rng := w.source(4)
	for i := 0; !w.over(); i++ {
		pause(rng, 20*time.Second)
		name := fmt.Sprint("colleague", i/2)
		command := installation.Allow(name, "t/#")
		if i%2 == 0 {
			command, w.addedUsers = installation.AddUser(name), append(w.addedUsers, name)
		}
		_ = w.anyNode(rng).Run(command)
	}
}

// deleteAddedUsers ignores errors, because some of those users and rules were never stored. checkResidue reports any that stay.
func (w *workload) deleteAddedUsers() {
	for _, name := range w.addedUsers {
		_ = w.c.Nodes[0].Run(installation.Command{Args: []string{"acl", "delete", "user=" + name, "topic=t/#", "--yes"}})
		_ = w.c.Nodes[0].Run(installation.Command{Args: []string{"user", "delete", "name=" + name, "--yes"}})
	}
}
