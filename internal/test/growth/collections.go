package growth

import "context"

// collection is a kind of data, with the operations whose cost depends on it. Those that change it come last. Each must work whether
// or not the earlier ones have run.
type collection struct {
	name string
	// size is the smaller number of units on each node.
	size       int
	unit       string
	fill       func(context.Context, *site) error
	operations []operation
}

// kind classifies an operation. It determines whether the output must grow with the collection.
type kind int

const (
	reads kind = iota
	// listsAll: the output must grow with the collection.
	listsAll
	// summarizes: the output must not grow with the collection.
	summarizes
	// isConstant: neither the output nor the time may grow with the collection.
	isConstant
	changes
)

// operation is a command line with its console page. Either may be empty, and site.expand replaces their placeholders.
type operation struct {
	kind       kind
	line, page string
	// isCheck allows the exit code with which a command reports a problem or a difference.
	isCheck bool
	// outgrowsMemory selects maxSteppedGrowth. Only the smaller size fits into the store's cache.
	outgrowsMemory bool
	// prepare is a command line that runs first, and is not measured.
	prepare string
}

func (op operation) listInterfaces() (list []via) {
	if op.line != "" {
		list = append(list, viaCommand, viaREST)
	}
	if op.page != "" {
		list = append(list, viaConsole)
	}
	return list
}

func listCollections() []collection {
	return []collection{
		{"sessions", 300, "sessions", fillSessions, listSessionOperations()},
		{"queue", 1500, "messages", onDisk(fillQueue), []operation{
			{kind: listsAll, line: "queue show client-id={site} --no-limit", page: "client?id={site}"},
			// The first page reads the whole queue to count it, and the further ones read it again. So both sizes need many pages.
			{kind: listsAll, line: "queue show client-id={site} topic=~[02468]$ --topic --payload --format jsonl --no-limit"},
			{kind: summarizes, line: "queue show client-id={site} --payload_size --order-by=-payload_size"},
			{kind: listsAll, line: "session show client_id={site} --topic --qos --no-limit --format jsonl"},
			{kind: summarizes, line: "session inspect client-id={site}"},
			{kind: changes, line: "queue delete client-id={site} position={tenth} --yes"},
			{kind: changes, line: "queue purge client-id={site} --yes"},
			{kind: reads, line: "losses show by=topic", page: "losses?by=topic"},
		}},
		{"retained", 1000, "messages", fillRetained, []operation{
			{kind: listsAll, line: "retain show --no-limit", page: "topics?show=retained"},
			{kind: listsAll, line: "retain show topic=+/{site}/# --no-limit --format jsonl", page: "topics?topic=state/{site}/{first}"},
			{kind: summarizes, line: "retain show --topic --payload_size --order-by=-payload_size", page: "retained?topic=state/{site}/{first}"},
			{kind: changes, line: "retain delete-expired --yes"},
			{kind: changes, line: "retain delete topic=state/{site}/# --yes --must-change"},
		}},
		{"groups", 250, "groups", onDisk(fillGroups), listGroupOperations()},
		{"backlog", 1500, "jobs", onDisk(fillBacklog), listBacklogOperations()},
		{"retrying", 1500, "jobs", onDisk(fillRetrying), []operation{
			{kind: isConstant, line: "job show group={site} state=retrying"},
			{kind: changes, line: "job retry group={site} --must-change"},
			{kind: changes, line: "job cancel group={site} message-topic=# --yes --must-change"},
		}},
		{"history", 1500, "messages", onDisk(fillHistory), []operation{
			{kind: listsAll, line: "group read name=history --no-limit --format jsonl", page: "group?name=history"},
			{kind: listsAll, line: "group read name=history message-topic=jobs/{site}/# --no-limit --format jsonl"},
			{kind: summarizes, line: "group read name=history message-topic=jobs/{site}/{first}", outgrowsMemory: true},
			{kind: changes, line: "group copy name=history to={site} --yes --must-change", prepare: "group add name={site} topic=jobs/{site}/#"},
			{kind: changes, line: "group purge name=history message-topic=jobs/{site}/# --yes --must-change"},
		}},
		{"delayed", 1000, "messages", onDisk(fillDelayed), []operation{
			{kind: listsAll, line: "delayed show --no-limit --format jsonl"},
			{kind: listsAll, line: "delayed show topic=later/{site}/# --no-limit"},
			{kind: isConstant, line: "job show group=later", prepare: "group add name=later topic=later/#"},
			{kind: changes, line: "job cancel group=later message-topic=later/{site}/{first} --yes --must-change", prepare: "group add name=later topic=later/#"},
			{kind: changes, line: "delayed delete topic=later/{site}/# --yes --must-change"},
		}},
		{"payloads", 100_000, "bytes in each", fillPayloads, listPayloadOperations()},
		{"access", 500, "users", fillAccess, listAccessOperations()},
		{"audit", 300, "entries", fillAudit, []operation{
			{kind: reads, line: "audit show --all-nodes --limit 10000 --format jsonl", page: "audit"},
			{kind: summarizes, line: "audit show --all-nodes --arguments={first}"},
		}},
	}
}

func listSessionOperations() []operation {
	return []operation{
		{kind: listsAll, line: "session show --no-limit", page: "clients"},
		{kind: listsAll, line: "session show client_id=~^{site} --client_id --topic --queue_size --no-limit --format jsonl", page: "clients?q={site}"},
		{kind: listsAll, line: "session show node=eu@127.0.0.1 --no-limit --format jsonl"},
		{kind: summarizes, line: "session show --order-by=-queue_size", page: "clients?order=queue_size"},
		{kind: summarizes, line: "session inspect client-id={first}", page: "client?id={first}"},
		{kind: listsAll, line: "sessions list --no-limit --format jsonl"},
		{kind: listsAll, line: "clients list --no-limit --format jsonl"},
		{kind: listsAll, line: "subscriptions list --no-limit --format jsonl", page: "topics?topic=firmware/{site}/latest"},
		{kind: listsAll, line: "routes list --no-limit", page: "topics"},
		{kind: listsAll, line: "topics list --no-limit --format jsonl", page: "topics?show=busiest"},
		{kind: summarizes, line: "queue show"},
		{kind: summarizes, line: "clients show {first}"},
		{kind: summarizes, line: "sessions show {first}"},
		{kind: summarizes, line: "subscriptions show {first}"},
		{kind: summarizes, line: "routes show topic=firmware/{site}/+"},
		{kind: summarizes, line: "topics show topic=firmware/{site}/+"},
		{kind: summarizes, line: "status"},
		{kind: reads, line: "events --since 1h --limit 100000 --format jsonl", page: "events"},
		{kind: summarizes, line: "unmatched show", page: "unmatched"},
		{kind: summarizes, line: "top --once"},
		{kind: summarizes, line: "cluster show", page: "nodes"},
		{kind: summarizes, line: "node status"},
		{kind: summarizes, line: "node safe-to-stop --format json", isCheck: true},
		{kind: summarizes, line: "metrics show"},
		{kind: summarizes, line: "cluster rebalance --dry-run"},
		{kind: changes, line: "node report file={dir}/{site}.tar.gz --for 1s"},
		{kind: changes, line: "session disconnect clients client-ids={first} --yes"},
		{kind: changes, line: "session disconnect batch count={tenth} --yes"},
		{kind: changes, line: "session disconnect client_id=~^{site}.*[0-7]$ is_online=true --yes --must-change"},
		{kind: changes, line: "session delete client_id=~^{site}.*[0-7]$ --offline-for 1ms --yes --must-change"},
		{kind: changes, line: "node drain --node {node} --rate 5000 --yes", prepare: "node uncordon --node eu@127.0.0.1"},
	}
}

func listGroupOperations() []operation {
	return []operation{
		{kind: listsAll, line: "group show --no-limit", page: "groups"},
		{kind: summarizes, line: "group inspect name={first}", page: "group?name={first}"},
		{kind: summarizes, line: "group find id={job}", page: "find-job?id={job}"},
		{kind: listsAll, line: "dead-letter show --no-limit"},
		{kind: listsAll, line: "dead-letter show message-topic=jobs/{site}/# --no-limit --format jsonl"},
		{kind: summarizes, line: "sink show"},
		{kind: summarizes, line: "doctor", page: "/", isCheck: true},
		{kind: summarizes, line: "top --once"},
		{kind: summarizes, line: "metrics show"},
		{kind: listsAll, line: "export"},
		{kind: listsAll, line: "diff -f {dir}/{site}-pruned.yaml --prune", isCheck: true},
		{kind: listsAll, line: "diff -f {dir}/{site}-wider.yaml", isCheck: true},
		{kind: changes, line: "group add name=new-{site} topic=new", page: "declaration?name={first}"},
		{kind: changes, line: "group set name={first} max-messages=5 --must-change"},
		{kind: changes, line: "backup create {dir}/{site}.backup --rate 1000"},
		{kind: changes, line: "apply -f {dir}/{site}-pruned.yaml --prune --yes --must-change"},
	}
}

func listBacklogOperations() []operation {
	const backUp = "backup create {dir}/{site}.backup --rate 1000"
	return []operation{
		{kind: summarizes, line: "group inspect name={site}", page: "group?name={site}"},
		{kind: summarizes, line: "group find id={job}"},
		{kind: isConstant, line: "job show group={site}"},
		{kind: summarizes, line: "job show group={site} id={job}"},
		{kind: listsAll, line: "job show group={site} --no-limit --format jsonl"},
		{kind: listsAll, line: "job show group=failing message-topic=failing/{site}/# --no-limit --format jsonl"},
		{kind: summarizes, line: "group purge name={site} until=1h --dry-run"},
		{kind: summarizes, line: "group set name={site} message-expiry=1s --dry-run"},
		{kind: listsAll, line: "dead-letter show group=failing --no-limit", page: "group?name=failing&state=dead_letter"},
		{kind: summarizes, page: "group?name={site}&state=waiting"},
		{kind: listsAll, line: "dead-letter show group=failing message-topic=failing/{site}/# --no-limit --format jsonl"},
		{kind: changes, line: "node verify --node {node}"},
		{kind: changes, line: "backup create {dir}/{site}.measured --rate 1000"},
		{kind: changes, line: "backup verify {dir}/{site}.backup", prepare: backUp},
		{kind: changes, line: "job cancel group={site} id={job} --yes --must-change"},
		{kind: changes, line: "dead-letter delete group=failing message-topic=failing/{site}/{first} --yes --must-change"},
		{kind: changes, line: "dead-letter replay group=failing message-topic=failing/{site}/# --yes --must-change"},
		{kind: changes, line: "group move name={site} to=next-{site} --yes --must-change", prepare: "group add name=next-{site} topic=+/{site}/#"},
		{kind: changes, line: "group delete name=next-{site} --yes --must-change", prepare: "group add name=next-{site} topic=+/{site}/#"},
	}
}

func listPayloadOperations() []operation {
	return []operation{
		{kind: summarizes, line: "queue show client-id={site}", page: "client?id={site}"},
		{kind: summarizes, line: "session inspect client-id={site}"},
		{kind: summarizes, line: "retain show", page: "topics?show=retained"},
		{kind: summarizes, line: "group inspect name={site}", page: "group?name={site}"},
		{kind: summarizes, line: "dead-letter show group={site}"},
		{kind: summarizes, line: "group read name=history-{site}", page: "group?name=history-{site}"},
		{kind: summarizes, line: "delayed show"},
		{kind: listsAll, line: "queue show client-id={site} --payload"},
		{kind: listsAll, line: "retain show --format json", page: "retained?topic=large/{site}/0"},
	}
}

func listAccessOperations() []operation {
	return []operation{
		{kind: listsAll, line: "user show", page: "users"},
		{kind: listsAll, line: "acl show", page: "permissions"},
		{kind: listsAll, line: "acl show user={first}", page: "user?name={first}"},
		{kind: summarizes, line: "acl check user={first} topic=own/{first}/x access=read"},
		{kind: listsAll, line: "ban show", page: "bans"},
		{kind: listsAll, line: "api-key show", page: "keys"},
		{kind: listsAll, line: "export"},
		{kind: listsAll, line: "diff -f {dir}/{site}-changed.yaml --prune", isCheck: true},
		{kind: summarizes, line: "doctor", isCheck: true},
		{kind: changes, line: "apply -f {dir}/{site}-changed.yaml --must-change"},
		{kind: changes, line: "user import password-file={dir}/{site}-passwd acl-file={dir}/{site}-acl --must-change"},
		{kind: changes, line: "acl add user={first} topic=further/# access=read --must-change"},
		{kind: changes, line: "ban add client-id={site} --yes --must-change"},
		{kind: changes, line: "user delete name={first} --yes --must-change"},
	}
}
