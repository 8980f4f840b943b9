package clustertest_test

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/mqadmin/mqadmin/api/worker"
	"github.com/mqadmin/mqadmin/internal/broker/setup"
	"github.com/mqadmin/mqadmin/internal/test/clustertest"
	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
)

// TestReleasedData starts today's broker on the data directories of every released data format.
// Each archive comes from a cluster of three nodes, of which n1 and n2 were stopped and n3 was
// killed. From format 3 on, an archive also has a backup and an export, which has quotas from format 6 on.
// The checks below describe what the cluster contained.
func TestReleasedData(t *testing.T) {
	t.Parallel()
	skipShort(t)
	const lastFormat = 9
	for format := 1; format <= lastFormat; format++ {
		dir := t.TempDir()
		if err := unpack(fmt.Sprintf("testdata/released/format-%d.tar.gz", format), dir); err != nil {
			t.Fatal(err)
		}
		t.Run(fmt.Sprint("format ", format), func(t *testing.T) {
			nodes := newArchivedNodes(t, dir, 3)
			startTogether(t, nodes...)()
			checkReleased(t, nodes, format, dir, true)
			mustAdmin(t, nodes[1], "cluster", "finalize", "--must-change")
		})
		if format >= 3 {
			t.Run(fmt.Sprint("backup ", format), func(t *testing.T) {
				t.Parallel()
				nodes := startCluster(t, 3)
				mustAdmin(t, nodes[0], "restore", filepath.Join(dir, "backup"), "--yes")
				checkReleased(t, nodes, format, dir, false)
			})
		}
	}
}

// TestReleasedDataOfAPair opens the data of a pair with the netsplit settings, whose nodes were both killed, and restores its backup. A declared
// group has five QoS 2 jobs from each node, and a session that belongs to the stored user ann has three messages. From format 10 on,
// these are only in the journals, the group has an owner, and each job has its payload as its key.
func TestReleasedDataOfAPair(t *testing.T) {
	t.Parallel()
	skipShort(t)
	for _, format := range []int{9, 10} {
		dir := t.TempDir()
		if err := unpack(fmt.Sprintf("testdata/released/format-%d-pair.tar.gz", format), dir); err != nil {
			t.Fatal(err)
		}
		t.Run(fmt.Sprint("format ", format), func(t *testing.T) {
			var settings []string
			for _, key := range setup.NetsplitSettings() {
				settings = append(settings, key+" = on")
			}
			nodes := newArchivedNodes(t, dir, 2, settings...)
			startTogether(t, nodes...)()
			checkReleasedPair(t, nodes, format)
		})
		t.Run(fmt.Sprint("backup ", format), func(t *testing.T) {
			nodes := startCluster(t, 2)
			mustAdmin(t, nodes[0], "restore", filepath.Join(dir, "backup"), "--yes")
			checkReleasedPair(t, nodes, format)
		})
	}
}

func checkReleasedPair(t *testing.T, nodes []*clustertest.Node, format int) {
	if _, err := tryConnect(who{Addr: nodes[1].MQTT, ID: "owned", Version: 5, Durable: true, User: "bob"}); err == nil {
		t.Error("another user has taken the session")
	}
	connect(t, who{Addr: nodes[1].MQTT, ID: "owned", Version: 5, Durable: true, User: "ann"}).expect(t, "order 0", "order 1", "order 2")
	awaitWaitingJobs(t, nodes[0], "billing", 10)
	if format >= 10 {
		expectOutput(t, nodes[1], `"accounting"`, "group", "show")
		expectOutput(t, nodes[1], `"repeat"`, "pub", "topic=jobs", "message=again", "job-key=1-0")
	}
	worker := connect(t, who{Addr: nodes[0].MQTT, ID: "worker", Version: 4})
	worker.subscribe(t, "$share/billing/jobs", 2)
	worker.expectAll(t, "1-0", "1-1", "1-2", "1-3", "1-4", "2-0", "2-1", "2-2", "2-3", "2-4")
}

// TestReleasedDataWithALostMember upgrades two of three members from a release before the previous one. They serve nobody until the
// third is removed, and then have its sessions from its second copy.
func TestReleasedDataWithALostMember(t *testing.T) {
	t.Parallel()
	skipShort(t)
	for _, format := range []int{4, 8} {
		t.Run(fmt.Sprint("format ", format), func(t *testing.T) {
			dir := t.TempDir()
			if err := unpack(fmt.Sprintf("testdata/released/format-%d.tar.gz", format), dir); err != nil {
				t.Fatal(err)
			}
			nodes := newArchivedNodes(t, dir, 3)
			first, second, lost := nodes[0], nodes[1], nodes[2]
			awaitServing := startTogether(t, first, second)
			await(t, func() error {
				r := first.Admin(t.Context(), "cluster", "show", "--jq", ".members[].not_ready_reasons[]?.help")
				if !strings.Contains(r.Stdout, "mqadmin cluster leave node="+lost.Name) {
					return fmt.Errorf("the wait is not explained: %+v", r)
				}
				return nil
			})
			if r := first.Admin(t.Context(), "pub", "topic=a/1", "message=early"); r.Code == 0 || !strings.Contains(r.Stderr, "waits for "+lost.Name) {
				t.Errorf("a publish is not refused: %+v", r)
			}
			await(t, func() error {
				if r := first.Admin(t.Context(), "cluster", "leave", "node="+lost.Name, "--yes"); r.Code != 0 {
					return fmt.Errorf("%+v", r) // the two may not have a leader yet
				}
				return nil
			})
			awaitServing()
			checkReleasedQueues(t, []*clustertest.Node{first, second, first}, true)
			checkReleasedRetained(t, second)
		})
	}
}

// checkReleased checks all contents of the archive in dir. A restored session need not report session present.
func checkReleased(t *testing.T, nodes []*clustertest.Node, format int, dir string, wantPresent bool) {
	checkReleasedQueues(t, nodes, wantPresent)
	checkReleasedRetained(t, nodes[2])
	expectOutput(t, nodes[1], `"max_inflight_messages":"33"`, "show", "max_inflight_messages")
	expectOutput(t, nodes[2], `"mgmt"`, "api-key", "show")
	if format >= 2 {
		expectOutput(t, nodes[1], `"banned-one"`, "ban", "show")
	}
	if format >= 3 {
		expectOutput(t, nodes[1], `"ann"`, "user", "show")
		expectOutput(t, nodes[1], `"plant/#"`, "acl", "show")
		mustAdmin(t, nodes[1], "diff", "-f", filepath.Join(dir, "export.yaml"))
		c := connect(t, who{Addr: nodes[2].MQTT, ID: "large-reader", Version: 4})
		c.subscribe(t, "large", 0)
		if got := c.take(t, 1)[0].Payload; got != strings.Repeat("0123456789", 20_000) {
			t.Errorf("the large retained message has changed; it has %d bytes", len(got))
		}
	}
	if format >= 4 {
		expectOutput(t, nodes[1], `"deny"`, "acl", "show")
		expectOutput(t, nodes[1], `"bob-*"`, "user", "show")
		checkReleasedGroup(t, nodes[1])
	}
	if format >= 5 {
		checkReleasedWork(t, nodes[0])
	}
	if format >= 7 {
		checkReleasedOrder(t, nodes[1])
	}
	if format >= 8 {
		expectOutput(t, nodes[1], `"worker"`, "api-key", "show")
		checkReleasedLargeMessage(t, nodes[2])
		checkReleasedHistory(t, nodes[1])
		awaitWaitingJobs(t, nodes[0], "plant", 3) // a paused Kafka sink
	}
	if format >= 9 {
		expectOutput(t, nodes[1], "jobs/invoices/#", "api-key", "show")
		checkReleasedCopies(t, nodes[2])
	}
}

// checkReleasedCopies expects a copy of each of the six messages of the history, with an ID of its own.
func checkReleasedCopies(t *testing.T, n *clustertest.Node) {
	const copies = 6
	awaitWaitingJobs(t, n, "recount", copies)
	conn, err := n.DialAdmin()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ctx, stop := context.WithTimeout(t.Context(), patience)
	defer stop()
	originals := map[string]bool{}
	err = worker.Run(ctx, worker.Config{Conn: conn, Group: "recount", Concurrency: 1}, func(_ context.Context, job *worker.Job) error {
		if job.OriginalID == "" || job.OriginalID == job.ID {
			t.Errorf("the copy %q has the ID %q and the original ID %q", job.Payload, job.ID, job.OriginalID)
		}
		if originals[job.OriginalID] = true; len(originals) == copies {
			stop()
		}
		return nil
	})
	if err != nil || len(originals) != copies {
		t.Errorf("the worker got copies of %d messages, want %d: %v", len(originals), copies, err)
	}
}

// checkReleasedLargeMessage expects a queued message whose payload is stored in parts.
func checkReleasedLargeMessage(t *testing.T, n *clustertest.Node) {
	c := connect(t, who{Addr: n.MQTT, ID: "firmware", Version: 4, Durable: true})
	if got := c.take(t, 1)[0].Payload; got != strings.Repeat("0123456789", 60_000) {
		t.Errorf("the large queued message has changed; it has %d bytes", len(got))
	}
}

// checkReleasedHistory expects six messages with their origin. The three nodes have accepted them in turn.
func checkReleasedHistory(t *testing.T, n *clustertest.Node) {
	awaitWaitingJobs(t, n, "log", 6)
	for _, want := range []string{"entry 0", "entry 5", "device"} {
		expectOutput(t, n, want, "group", "read", "name=log")
	}
}

func awaitWaitingJobs(t *testing.T, n *clustertest.Node, group string, want int) {
	t.Helper()
	await(t, func() error {
		if g, err := n.Group(t.Context(), group); err != nil || int(g.GetWaiting()) != want {
			return errors.Join(fmt.Errorf("%s has %d waiting jobs, want %d", group, g.GetWaiting(), want), err)
		}
		return nil
	})
}

// checkReleasedOrder expects the jobs of one topic in a by_topic group. The three nodes have accepted them in turn.
func checkReleasedOrder(t *testing.T, n *clustertest.Node) {
	worker := connect(t, who{Addr: n.MQTT, ID: "meter-reader", Version: 4})
	worker.subscribe(t, "$share/meters/meters/#", 2)
	worker.expect(t, "0", "1", "2", "3", "4", "5")
}

// checkReleasedWork expects a paused sink with two jobs. A delayed message and the retry of a job have become due in the archive.
func checkReleasedWork(t *testing.T, n *clustertest.Node) {
	expectOutput(t, n, `"paused"`, "sink", "show")
	awaitWaitingJobs(t, n, "orders", 2)
	connect(t, who{Addr: n.MQTT, ID: "lamp", Version: 4, Durable: true}).expect(t, "off")
	mailer := connect(t, who{Addr: n.MQTT, ID: "mailer", Version: 4})
	mailer.subscribe(t, "$share/mail/mail", 1)
	mailer.expect(t, "again")
}

// checkReleasedGroup expects one dead letter in the declared group, and five waiting jobs from each node.
func checkReleasedGroup(t *testing.T, n *clustertest.Node) {
	expectOutput(t, n, `"rejected"`, "dead-letter", "show", "group=billing")
	mustAdmin(t, n, "dead-letter", "replay", "group=billing", "--yes")
	want := []string{"refused"}
	for node := 1; node <= 3; node++ {
		for i := range 5 {
			want = append(want, fmt.Sprintf("%d-%d", node, i))
		}
	}
	c := connect(t, who{Addr: n.MQTT, ID: "worker", Version: 4, Durable: true})
	c.subscribe(t, "$share/billing/jobs/#", 2)
	c.expectAll(t, want...)
	awaitSession(t, n, c.ID, consumed(n))
	if surplus := c.peek(); len(surplus) > 0 {
		t.Errorf("the group has surplus jobs: %q", payloadsOf(surplus))
	}
}

func mustAdmin(t *testing.T, n *clustertest.Node, args ...string) {
	t.Helper()
	if r := n.Admin(t.Context(), args...); r.Code != 0 {
		t.Fatalf("%s: %+v", strings.Join(args, " "), r)
	}
}

// checkReleasedQueues resumes each session on a node other than the one that has its queue.
func checkReleasedQueues(t *testing.T, nodes []*clustertest.Node, wantPresent bool) {
	var all, second, jobs, inFlight []string
	for i := range 20 {
		all = append(all, fmt.Sprintf("a/%d %d", i%3, i))
		if i%3 == 1 {
			second = append(second, all[i])
		}
	}
	for i := range 10 {
		jobs = append(jobs, fmt.Sprint("work ", i))
	}
	for i := range 5 {
		inFlight = append(inFlight, fmt.Sprint("fly ", i))
	}
	for _, s := range []struct {
		id   string
		node *clustertest.Node
		want []string
	}{
		{"queue-1", nodes[1], all},
		{"queue-2", nodes[2], append(all[:20:20], "ä/€ text")},
		{"queue-3", nodes[0], second},
		{"member", nodes[0], jobs},        // of a shared group
		{"in-flight", nodes[1], inFlight}, // sent before the stop, but not acknowledged
	} {
		c := connect(t, who{Addr: s.node.MQTT, ID: s.id, Version: 4, Durable: true})
		if wantPresent && !c.Present {
			t.Errorf("the session of %s is missing", s.id)
		}
		messages := c.take(t, len(s.want))
		awaitSession(t, s.node, s.id, consumed(s.node)) // any surplus message has arrived by then
		var got []string
		for _, m := range append(messages, c.peek()...) {
			got = append(got, m.Topic+" "+m.Payload)
		}
		if diff := diffOf(s.want, got); diff != "" {
			t.Errorf("the queue of %s (-want +got):\n%s", s.id, diff)
		}
		c.close()
	}
}

// checkReleasedRetained expects kept/1 to kept/29. The message of kept/0 was deleted.
func checkReleasedRetained(t *testing.T, n *clustertest.Node) {
	want, got := map[string]string{}, map[string]string{}
	for i := 1; i < 30; i++ {
		want["kept/"+strconv.Itoa(i)] = "value " + strconv.Itoa(i)
	}
	c := connect(t, who{Addr: n.MQTT, ID: "reader", Version: 4})
	c.subscribe(t, "kept/#", 0)
	for _, m := range c.take(t, len(want)) {
		got[m.Topic] = m.Payload
	}
	if diff := diffOf(want, got); diff != "" {
		t.Errorf("retained messages (-want +got):\n%s", diff)
	}
}

func expectOutput(t *testing.T, n *clustertest.Node, want string, args ...string) {
	t.Helper()
	if r := n.Admin(t.Context(), append(args, "--format", "json")...); r.Code != 0 || !strings.Contains(r.Stdout, want) {
		t.Errorf("%s does not print %s: %+v", strings.Join(args, " "), want, r)
	}
}

// newArchivedNodes returns the nodes of the data directories in dir. Their former ports may be in use, so
// they get new ones, and find each other through cluster.seeds.
func newArchivedNodes(t *testing.T, dir string, count int, settings ...string) []*clustertest.Node {
	t.Helper()
	addresses, err := machine.FreeAddresses(count)
	if err != nil {
		t.Fatal(err)
	}
	var nodes []*clustertest.Node
	for i := range count {
		name := fmt.Sprint("n", i+1)
		n, err := clustertest.New(clustertest.Config{
			Bin: bin(), Dir: filepath.Join(dir, name), Name: name + "@127.0.0.1", Cluster: addresses[i],
			Settings: append([]string{"cluster.seeds = " + strings.Join(addresses, ", ")}, settings...),
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(n.Kill)
		nodes = append(nodes, n)
	}
	return nodes
}

// startTogether starts nodes, and returns a function that waits until they serve.
func startTogether(t *testing.T, nodes ...*clustertest.Node) (awaitServing func()) {
	ctx, cancel := context.WithTimeout(t.Context(), 3*patience)
	var starts errgroup.Group
	for _, n := range nodes {
		starts.Go(func() error { return n.Start(ctx) })
	}
	t.Cleanup(func() { cancel(); _ = starts.Wait() }) // a test that has failed early leaves no start behind
	return func() {
		t.Helper()
		if err := starts.Wait(); err != nil {
			t.Fatal(err)
		}
		awaitMembers(t, nodes...)
	}
}

func unpack(archive, dir string) error {
	f, err := os.Open(archive)
	if err != nil {
		return err
	}
	defer f.Close()
	unzipped, err := gzip.NewReader(f)
	if err != nil {
		return err
	}
	for files := tar.NewReader(unzipped); ; {
		header, err := files.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		path := filepath.Join(dir, header.Name)
		if header.Typeflag == tar.TypeDir {
			err = os.MkdirAll(path, 0o700)
		} else {
			err = copyToFile(path, files)
		}
		if err != nil {
			return err
		}
	}
}

func copyToFile(path string, content io.Reader) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, content)
	return errors.Join(err, f.Close())
}
