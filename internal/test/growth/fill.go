package growth

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// Each function of this file stores one site's half of a collection.

// onDisk returns a function that fills a collection, and then writes enough to move it from the store's memory tables to its files. The
// smaller size would otherwise be read from memory, and only the larger one from disk.
func onDisk(fill func(context.Context, *site) error) func(context.Context, *site) error {
	return func(ctx context.Context, s *site) error {
		if err := cmp.Or(fill(ctx, s), s.leaveSession(ctx, "filler-"+s.name, "filler/"+s.name)); err != nil {
			return err
		}
		err := s.publish(ctx, 400, func(i int) packet.Publish {
			return packet.Publish{Topic: "filler/" + s.name, Payload: fillPayload(i, 50_000)}
		})
		return cmp.Or(err, s.run(ctx, "session delete filler-{site} --yes"))
	}
}

// fillSessions leaves every third client connected, and gives each of the others a message. It also sends messages that nobody gets.
func fillSessions(ctx context.Context, s *site) error {
	var connecting errgroup.Group
	connecting.SetLimit(50)
	online := make([]net.Conn, s.size)
	for i := range s.size {
		connecting.Go(func() error {
			filters := []string{"commands/" + s.name + "/" + s.nameItem(i), "firmware/" + s.name + "/+"}
			if i%3 != 1 {
				return s.leaveSession(ctx, s.nameItem(i), filters...)
			}
			c, err := s.connect(ctx, s.nameItem(i), filters[1:]...)
			if err == nil {
				online[i] = c
			}
			return err
		})
	}
	err := connecting.Wait()
	s.clients = slices.DeleteFunc(online, func(c net.Conn) bool { return c == nil })
	if err != nil {
		return err
	}
	return s.publishItems(ctx, "commands", s.size)
}

// fillQueue gives one offline client many messages, and a tenth as many subscriptions.
func fillQueue(ctx context.Context, s *site) error {
	filters := []string{"readings/" + s.name + "/#"}
	for i := range s.size / 10 {
		filters = append(filters, "other/"+s.nameItem(i))
	}
	if err := s.leaveSession(ctx, s.name, filters...); err != nil {
		return err
	}
	return s.publishItems(ctx, "readings", s.size)
}

func fillRetained(ctx context.Context, s *site) error {
	return s.publish(ctx, s.size, func(i int) packet.Publish {
		return packet.Publish{Topic: "state/" + s.name + "/" + s.nameItem(i), Payload: makePayload(i), Retain: true}
	})
}

// formatGroups returns the entries of a manifest for the groups of a site. suffix ends their topics.
func (s *site) formatGroups(suffix string) string {
	var b strings.Builder
	for i := range s.size {
		fmt.Fprintf(&b, "- {name: %[1]s, topic: 'jobs/%[2]s/%[1]s%[3]s'}\n", s.nameItem(i), s.name, suffix)
	}
	return b.String()
}

// fillGroups declares groups without workers. Every fifth has a dead letter, and all have a job.
func fillGroups(ctx context.Context, s *site) error {
	remaining := "groups: []\n" // the first site has been pruned when the second one is
	if s == s.sites[0] {
		remaining = "groups:\n" + s.findOther().formatGroups("")
	}
	err := errors.Join(s.writeFile("groups.yaml", "groups:\n"+s.formatGroups("")), s.writeFile("wider.yaml", "groups:\n"+s.formatGroups("/#")),
		s.writeFile("pruned.yaml", remaining), s.run(ctx, "apply -f {dir}/{site}-groups.yaml"))
	if err != nil {
		return err
	}
	var filters []string
	for i := range s.size / 5 {
		filters = append(filters, fmt.Sprintf("$share/%[1]s/jobs/%[2]s/%[1]s", s.nameItem(i), s.name))
	}
	if err := s.reject(ctx, filters, len(filters), func() error { return s.publishItems(ctx, "jobs", len(filters)) }); err != nil {
		return err
	}
	if err := s.publishItems(ctx, "jobs", s.size); err != nil {
		return err
	}
	return s.noteJob(ctx, "{first}")
}

// noteJob sets jobID to the oldest job of a group.
func (s *site) noteJob(ctx context.Context, group string) error {
	r := s.node.Admin(ctx, s.splitLine("group inspect name="+group+" --jq .oldest_jobs[0].job_id")...)
	if s.jobID = strings.Trim(r.Stdout, "\"\n"); r.Code != 0 {
		return fmt.Errorf("inspecting a group: %s", r.Stderr)
	}
	return nil
}

// fillBacklog fills the group of the site. The group "failing" gets half as many dead letters from each site.
func fillBacklog(ctx context.Context, s *site) error {
	lines := []string{"group add name={site} topic=jobs/{site}/#"}
	if s == s.sites[0] {
		lines = append(lines, "group add name=failing topic=failing/#")
	}
	if err := s.run(ctx, lines...); err != nil {
		return err
	}
	if err := s.publishItems(ctx, "jobs", s.size); err != nil {
		return err
	}
	if err := s.reject(ctx, []string{"$share/failing/failing/#"}, s.size/2, func() error { return s.publishItems(ctx, "failing", s.size/2) }); err != nil {
		return err
	}
	return s.noteJob(ctx, "{site}")
}

// fillRetrying stores jobs that wait for an hour after their first attempt.
func fillRetrying(ctx context.Context, s *site) error {
	if err := s.run(ctx, "group add name={site} topic=jobs/{site}/# on-reject=retry retry-delay=1h max-retry-delay=1h"); err != nil {
		return err
	}
	return s.reject(ctx, []string{s.expand("$share/{site}/jobs/{site}/#")}, s.size, func() error { return s.publishItems(ctx, "jobs", s.size) })
}

func fillHistory(ctx context.Context, s *site) error {
	if s == s.sites[0] {
		if err := s.run(ctx, "group add name=history topic=jobs/# history=1d"); err != nil {
			return err
		}
	}
	return s.publishItems(ctx, "jobs", s.size)
}

// fillDelayed stores messages that are due tomorrow, close together and in no order.
func fillDelayed(ctx context.Context, s *site) error {
	return s.publish(ctx, s.size, func(i int) packet.Publish {
		return packet.Publish{Topic: fmt.Sprintf("$delayed/%d/later/%s/%s", 86400+i*7919%600, s.name, s.nameItem(i)), Payload: makePayload(i)}
	})
}

// fillPayloads stores a few messages of each kind. The size of this collection is that of a payload.
func fillPayloads(ctx context.Context, s *site) error {
	const count = 10
	if err := s.run(ctx, "group add name={site} topic=large/{site}/#", "group add name=history-{site} topic=large/{site}/# history=1d"); err != nil {
		return err
	}
	if err := s.leaveSession(ctx, s.name, "large/"+s.name+"/#"); err != nil {
		return err
	}
	send := func(prefix string, retain bool) error {
		return s.publish(ctx, count, func(i int) packet.Publish {
			return packet.Publish{Topic: fmt.Sprintf("%slarge/%s/%d", prefix, s.name, i), Payload: fillPayload(i, s.size), Retain: retain}
		})
	}
	if err := s.reject(ctx, []string{s.expand("$share/{site}/large/{site}/#")}, count, func() error { return send("", false) }); err != nil {
		return err
	}
	return errors.Join(send("", true), send("$delayed/86400/", false), s.noteJob(ctx, "{site}"))
}

// cheapHash is a valid password hash. No client logs in.
const cheapHash = "$7$101$AAAAAAAAAAAAAAAA$AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=="

// fillAccess stores users with a rule each, and one user with as many rules. It adds half as many bans, and a tenth as many API keys.
func fillAccess(ctx context.Context, s *site) error {
	var users, rules, bans, keys, passwords, acl strings.Builder
	for i := range s.size {
		name := s.nameItem(i)
		fmt.Fprintf(&users, "- {name: %s, password_hash: '%s'}\n", name, cheapHash)
		fmt.Fprintf(&rules, "- {user: %[1]s, topic: 'own/%[1]s/#', access: write}\n- {user: %[2]s, topic: 'own/%[1]s/+', access: read}\n", name, s.nameItem(0))
		fmt.Fprintf(&passwords, "imported-%s:%s\n", name, cheapHash)
		fmt.Fprintf(&acl, "user imported-%[1]s\ntopic read imported/%[1]s/#\n", name)
		if i%2 == 0 {
			fmt.Fprintf(&bans, "- {client_id: %s}\n", name)
		}
		if i%10 == 0 {
			fmt.Fprintf(&keys, "- {sha256: '%x', scope: mgmt, role: viewer}\n", sha256.Sum256([]byte(name)))
		}
	}
	manifest := fmt.Sprintf("users:\n%srules:\n%sbans:\n%sapi_keys:\n%s", &users, &rules, &bans, &keys)
	return errors.Join(s.writeFile("access.yaml", manifest), s.writeFile("changed.yaml", strings.ReplaceAll(manifest, "access: write", "access: readwrite")),
		s.writeFile("passwd", passwords.String()), s.writeFile("acl", acl.String()), s.run(ctx, "apply -f {dir}/{site}-access.yaml"))
}

// fillAudit makes calls that fail, and that the audit log therefore records.
func fillAudit(ctx context.Context, s *site) error {
	conn, err := s.node.DialAdmin()
	if err != nil {
		return err
	}
	defer conn.Close()
	for i := range s.size {
		if _, err := pb.NewQueueServiceClient(conn).PurgeQueue(ctx, &pb.PurgeQueueRequest{ClientId: s.nameItem(i)}); err == nil {
			return errors.New("the queue of an unknown client was purged")
		}
	}
	return ctx.Err()
}
