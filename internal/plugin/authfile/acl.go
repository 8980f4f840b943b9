package authfile

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/engine/hook"
)

// ACLName is the name of the ACL plugin in plugins.<name> and in authz_plugins.
const ACLName = "vmq_acl"

// OpenToStoredUsers is the key of the setting that is the opposite of FileOptions.RestrictsStoredUsers.
const OpenToStoredUsers = "vmq_acl.open_to_stored_users"

// ACL is the plugin for the ACL file. Requests that no line of the file allows are left to the next
// plugin, and refused without one. Deny lines override all plugins; see deny.go.
//
// The topic of a PUBLISH must match a write line. A filter of a SUBSCRIBE must be covered by a read
// line: the line matches every topic that the filter matches. (VerneMQ compares the filter as if it
// were a topic, so that "a/+" allows "a/#".) In a line "#" and "+" also match levels that begin
// with "$", so the packaged "topic #" lets clients read $SYS. Of a shared subscription the inner
// filter is checked, or the whole of it against lines that begin with "$share/". %u, %c and %m never
// match a first level that begins with "$", because clients choose their names.
type ACL struct{ file *file[rules] }

// NewACL returns the plugin with the file loaded. A file that cannot be used
// is logged, and the plugin then allows nothing.
func NewACL(o FileOptions) *ACL {
	a := &ACL{file: newFile(ACLName, o, func(path string, data []byte) (*rules, error) {
		r, err := parseRules(path, data)
		if err == nil && o.RestrictsStoredUsers {
			r.restrictStoredUsers(o.Clients)
		}
		return r, err
	})}
	_ = a.file.load() // logged, and shown by the gauge
	return a
}

// Run re-reads the file at its interval until ctx ends.
func (a *ACL) Run(ctx context.Context) { a.file.run(ctx, a.recheckSubscriptions) }

// Reload re-reads the file now. On an error the last good content stays.
func (a *ACL) Reload() error { return a.file.load() }

// File returns the current path, for a watcher.
func (a *ACL) File() string { return a.file.name() }

// Check returns an error if a file cannot be used.
func (a *ACL) Check(path string) error { return a.file.check(path) }

func (a *ACL) listWarnings() []string { return a.file.listWarnings() }

// Configure changes path and interval at run time and loads the file.
func (a *ACL) Configure(path string, interval time.Duration) error {
	return a.file.configure(path, interval)
}

// Interval returns how often the file is read again.
func (a *ACL) Interval() time.Duration { return a.file.reloadInterval() }

// Users returns how many users the loaded file gives rights of their own.
func (a *ACL) Users() int {
	r := a.file.good.Load()
	if r == nil {
		return 0
	}
	names := map[string]struct{}{}
	for _, byUser := range r.byUser {
		for name := range byUser {
			names[name] = struct{}{}
		}
	}
	return len(names)
}

// Prompt says that the hooks look at memory only; see hook.Prompt.
func (a *ACL) Prompt() {}

// DecidesByTopic implements hook.DecidesByTopic.
func (a *ACL) DecidesByTopic() {}

// AuthOnPublish allows a topic that a write line matches. The topic is the one
// within the client's mountpoint.
func (a *ACL) AuthOnPublish(_ context.Context, p *hook.Publish) (*hook.PublishModifiers, hook.Result) {
	r := a.file.good.Load()
	if r == nil {
		return nil, hook.Pass().Because(a.file.whyNotLoaded())
	}
	if r.allows(accessWrite, &p.Client, p.Topic) && !r.DeniesWrite(&p.Client, p.Topic) { // the file may have changed since the chain has asked
		return nil, hook.Allow()
	}
	return nil, hook.Pass().Because("no line of the ACL file allows publishing to this topic")
}

// HasWriteRule implements hook.RuleSource. A file that cannot be used allows nothing.
func (a *ACL) HasWriteRule(c *hook.Client, topic string) (bool, error) {
	r := a.file.good.Load()
	return r != nil && r.allows(accessWrite, c, topic), nil
}

// AuthOnSubscribe allows a SUBSCRIBE if read lines cover all its filters.
func (a *ACL) AuthOnSubscribe(_ context.Context, s *hook.Subscribe) (*hook.SubscribeModifiers, hook.Result) {
	r := a.file.good.Load()
	if r == nil {
		return nil, hook.Pass().Because(a.file.whyNotLoaded())
	}
	for i := range s.Subscriptions {
		if !r.allowsFilter(&s.Client, s.Subscriptions[i].Filter) {
			return nil, hook.Pass().Because("no line of the ACL file allows subscribing to this filter")
		}
	}
	return nil, hook.Allow()
}

// access is the permission of a line.
type access int

const (
	accessRead access = iota
	accessWrite
	accessDenyRead
	accessDenyWrite
	numAccess
)

// rules is a loaded ACL file.
type rules struct {
	lines []ACLLine
	// hasDenials: there is a deny line.
	hasDenials bool
	all        [numAccess]*node            // topic lines before the first user, pattern lines; nil without such lines
	byUser     [numAccess]map[string]*node // topic lines behind a user line

	// forStoredUsers has the lines that apply to the stored users among clients. It is nil if all lines do.
	forStoredUsers *rules
	clients        Clients
}

// restrictStoredUsers keeps the lines that allow all clients all topics from applying to stored users.
func (r *rules) restrictStoredUsers(clients Clients) {
	isOpen := func(l ACLLine) bool { return l.User == "" && l.Filter == "#" && !l.Deny }
	if slices.ContainsFunc(r.lines, isOpen) {
		r.forStoredUsers, r.clients = newRules(slices.DeleteFunc(slices.Clone(r.lines), isOpen)), clients
	}
}

// forClient returns the lines that apply to a client.
func (r *rules) forClient(c *hook.Client) *rules {
	if r.forStoredUsers != nil && r.clients.StoresUser(c) {
		return r.forStoredUsers
	}
	return r
}

// node is one level of the lines with a common beginning.
type node struct {
	levels              map[string]*node
	plus                *node
	user, client, mount *node // %u, %c, %m
	end                 bool  // a line ends here
	hash                bool  // a line goes on with "#": all below, and this level itself
}

// allows reports whether a line covers the topic or filter.
func (r *rules) allows(a access, c *hook.Client, topic string) bool {
	if r.forClient(c).all[a].covers(c, topic, 0) {
		return true
	}
	return c.HasUsername && r.byUser[a][c.Username].covers(c, topic, 0)
}

// allowsFilter reports whether a filter may be subscribed to.
func (r *rules) allowsFilter(c *hook.Client, filter string) bool {
	group, shared := strings.CutPrefix(filter, sharePrefix)
	if !shared {
		return r.allows(accessRead, c, filter)
	}
	if r.allowsShare(c, filter) {
		return true
	}
	_, inner, ok := strings.Cut(group, "/")
	return ok && r.allows(accessRead, c, inner)
}

// allowsShare looks only at lines that begin with "$share/": "+/+/x" is about
// ordinary topics.
func (r *rules) allowsShare(c *hook.Client, filter string) bool {
	rest := filter[len(sharePrefix):]
	if r.all[accessRead].share().covers(c, rest, groupDepth) {
		return true
	}
	return c.HasUsername && r.byUser[accessRead][c.Username].share().covers(c, rest, groupDepth)
}

const sharePrefix = "$share/"

// groupDepth is the depth of the group of a shared subscription. The topic begins at depth 0.
const groupDepth = -1

// share returns the part of the lines behind "$share/".
func (n *node) share() *node {
	if n == nil {
		return nil
	}
	return n.levels["$share"]
}

// covers reports whether every topic that the filter (or topic) stands for is
// matched by one line below n. depth is that of the first level of filter.
func (n *node) covers(c *hook.Client, filter string, depth int) bool {
	if n == nil {
		return false
	}
	if n.hash {
		return true
	}
	level, rest, more := strings.Cut(filter, "/")
	switch level {
	case "#":
		return false // only "#" covers "#", and there was none on the way
	case "+":
		return n.plus.next(c, rest, more, depth)
	}
	if n.levels[level].next(c, rest, more, depth) || n.plus.next(c, rest, more, depth) {
		return true
	}
	if depth == 0 && strings.HasPrefix(level, "$") {
		return false
	}
	// Client ids and user names with wildcards in them cannot come here: the
	// level is an ordinary one.
	return level == c.ID.ClientID && n.client.next(c, rest, more, depth) ||
		c.HasUsername && level == c.Username && n.user.next(c, rest, more, depth) ||
		level == c.ID.Mountpoint && n.mount.next(c, rest, more, depth)
}

// next continues after the level at depth has matched.
func (n *node) next(c *hook.Client, rest string, more bool, depth int) bool {
	if n == nil {
		return false
	}
	if !more {
		return n.end || n.hash
	}
	return n.covers(c, rest, depth+1)
}

// add files a line under n. Substitution is for pattern lines only.
func (n *node) add(filter string, pattern bool) {
	for level := range strings.SplitSeq(filter, "/") {
		switch {
		case level == "#":
			n.hash = true
			return
		case level == "+":
			n = ensureChild(&n.plus)
		case pattern && level == "%u":
			n = ensureChild(&n.user)
		case pattern && level == "%c":
			n = ensureChild(&n.client)
		case pattern && level == "%m":
			n = ensureChild(&n.mount)
		default:
			next := n.levels[level]
			if next == nil {
				if n.levels == nil {
					n.levels = map[string]*node{}
				}
				next = &node{}
				n.levels[level] = next
			}
			n = next
		}
	}
	n.end = true
}

// ensureChild returns *p, and creates the node first if it is nil.
func ensureChild(p **node) *node {
	if *p == nil {
		*p = &node{}
	}
	return *p
}
