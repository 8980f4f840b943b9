package migratecmd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	adminclient "github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/cli/command"
)

const (
	// workers is how many imports are under way at once: they share the entries of the
	// metadata's log.
	workers = 64
	// maxListedFailures limits how many failures of each kind are printed individually.
	maxListedFailures = 10
	// reportInterval is the time between two lines about the progress.
	reportInterval = 2 * time.Second
)

// tally counts the results for objects of one kind.
type tally struct {
	kind     string
	outcomes map[pb.ImportOutcome]int
	failed   int
}

func (t *tally) done() int {
	n := t.failed
	for _, c := range t.outcomes {
		n += c
	}
	return n
}

// importer imports objects into the cluster.
type importer struct {
	f         *command.Factory
	conn      grpc.ClientConnInterface
	members   []string // that run; sessions are spread over them
	clusterID string
	bridges   []string // names of the bridges that have a session at VerneMQ
	progress  *command.Progress
	reported  time.Time
	// doubt is the reason why retained messages may be missing without a failure; nil if the copy was verified.
	doubt error
	// accounts is nil without --queues.
	accounts *accounts

	mu      sync.Mutex // guards the fields below
	tallies []*tally
	notes   []string
}

// newImporter connects to the cluster. It fails for callers without the role, before VerneMQ is
// read for minutes.
func newImporter(ctx context.Context, f *command.Factory) (*importer, error) {
	conn, err := f.Conn(ctx)
	if err != nil {
		return nil, err
	}
	in := &importer{f: f, conn: conn}
	ctx, cancel := f.Context(ctx)
	defer cancel()
	if _, err := pb.NewSessionServiceClient(conn).ImportSession(ctx, &pb.ImportSessionRequest{ClientId: "mqadmin-migrate", ValidateOnly: true}); err != nil {
		return nil, err
	}
	resp, err := pb.NewClusterServiceClient(conn).ShowCluster(ctx, &pb.ShowClusterRequest{})
	if err != nil {
		return nil, err
	}
	in.clusterID = resp.GetClusterId()
	for _, m := range resp.GetMembers() {
		if m.GetRunning() && !m.GetWitness() && f.Node == "" {
			in.members = append(in.members, m.GetNode())
		}
	}
	return in, nil
}

// tally begins to count the things of one kind.
func (in *importer) tally(kind string) *tally {
	t := &tally{kind: kind, outcomes: map[pb.ImportOutcome]int{}}
	in.tallies = append(in.tallies, t)
	return t
}

// report prints the progress, at intervals unless end is set.
func (in *importer) report(t *tally, total int, end bool) {
	if !end && !in.f.IO.ErrTTY && time.Since(in.reported) < reportInterval {
		return
	}
	in.reported = time.Now()
	in.mu.Lock()
	done := t.done()
	in.mu.Unlock()
	line := fmt.Sprintf("%s: %d", t.kind, done)
	if total == 0 {
		in.progress.Report(line)
		return
	}
	in.progress.Report(fmt.Sprintf("%s of %d", line, total), command.Bar{Name: t.kind, Done: int64(done), Total: int64(total)})
}

// count records the result of one import. It returns an error that all other imports would have,
// too.
func (in *importer) count(t *tally, name string, outcome pb.ImportOutcome, err error) error {
	switch {
	case err == nil:
		in.addOutcomes(t, outcome, 1)
	case concernsAll(err):
		return err
	default:
		in.countFailure(t, name, status.Convert(err).Message())
	}
	return nil
}

func (in *importer) addOutcomes(t *tally, outcome pb.ImportOutcome, n int) {
	in.mu.Lock()
	defer in.mu.Unlock()
	t.outcomes[outcome] += n
}

// addNote adds a line to the summary.
func (in *importer) addNote(format string, args ...any) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.notes = append(in.notes, fmt.Sprintf(format, args...))
}

// countFailure records that one object could not be imported.
func (in *importer) countFailure(t *tally, name, reason string) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if t.failed++; t.failed <= maxListedFailures {
		in.notes = append(in.notes, fmt.Sprintf("warning: %s, %q: %s", t.kind, name, reason))
	}
}

// concernsAll reports whether an error concerns the cluster or the caller, and not a single object
// or its member.
func concernsAll(err error) bool {
	st := status.Convert(err)
	for _, d := range st.Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok && info.GetReason() == "NODE_DOWN" {
			return false
		}
	}
	return slices.Contains([]codes.Code{codes.Unavailable, codes.PermissionDenied, codes.Unauthenticated, codes.Canceled, codes.Unimplemented}, st.Code())
}

// summarize prints the results.
func (in *importer) summarize() error {
	in.f.DropResponse()
	table := in.f.Table("Kind", "Created", "Updated", "Unchanged", "Kept", "Failed")
	failed, kept, changed := 0, 0, 0
	for _, t := range in.tallies {
		failed += t.failed
		changed += t.outcomes[pb.ImportOutcome_IMPORT_OUTCOME_CREATED] + t.outcomes[pb.ImportOutcome_IMPORT_OUTCOME_UPDATED]
		kept += t.outcomes[pb.ImportOutcome_IMPORT_OUTCOME_KEPT]
		if err := table.Row(t.kind, t.outcomes[pb.ImportOutcome_IMPORT_OUTCOME_CREATED], t.outcomes[pb.ImportOutcome_IMPORT_OUTCOME_UPDATED],
			t.outcomes[pb.ImportOutcome_IMPORT_OUTCOME_UNCHANGED], t.outcomes[pb.ImportOutcome_IMPORT_OUTCOME_KEPT], t.failed); err != nil {
			return err
		}
	}
	if err := table.Close(); err != nil {
		return err
	}
	for _, n := range in.notes {
		in.f.Note("%s", n)
	}
	if in.f.SetChanged(changed > 0); in.f.DryRun {
		in.f.Note("this was a dry run; nothing was changed")
	} else if changed == 0 {
		in.f.Note("note: nothing changed")
	}
	if kept > 0 {
		in.f.Note("note: %d items were not overwritten, because clients have changed them in this cluster", kept)
	}
	if in.accounts != nil {
		if in.doubt != nil {
			in.f.Note("warning: retained messages may be missing, because %v", in.doubt)
		}
		in.f.Note("%s", in.accounts.describe(in.f.DryRun))
		if err := in.accounts.judge(); err != nil {
			return err
		}
	}
	if failed > 0 {
		return command.Partial("%d items could not be imported; it is safe to repeat the command", failed)
	}
	if in.doubt != nil {
		return command.Partial("retained messages may be missing, because %v", in.doubt)
	}
	return nil
}

// noteWaiting names the queued messages that stay in VerneMQ without --queues.
func (in *importer) noteWaiting(sessions []*session) {
	var messages uint64
	clients := uint64(0)
	for _, s := range sessions {
		if s.waiting > 0 {
			clients++
			messages += uint64(s.waiting)
		}
	}
	if clients == 0 {
		return
	}
	in.addNote("note: %s queued in VerneMQ for %s; to move queued messages, repeat the command with --queues",
		human.CountAs(messages, "message is", "messages are"), human.Count(clients, "client"))
}

// pollInterval is the time between two looks at a bridge, or at a session of VerneMQ.
const pollInterval = 50 * time.Millisecond

// dropOwnBridges removes the sessions that the bridges of this cluster have at VerneMQ, and records the bridges. A copy of
// one would collect messages for a client that never connects.
func (in *importer) dropOwnBridges(ctx context.Context, sessions []*session) ([]*session, error) {
	if len(sessions) == 0 {
		return sessions, nil
	}
	names, err := in.readBridgeNames(ctx)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(sessions, func(s *session) bool {
		name, isOwn := names[s.id.ClientID]
		if !isOwn {
			name, isOwn = strings.CutPrefix(s.id.ClientID, in.clusterID+".") // client_id = auto
		}
		if isOwn {
			in.addNote("note: skipped the session %q, because it belongs to a bridge of this cluster", s.id.ClientID)
			in.bridges = append(in.bridges, name)
		}
		return isOwn
	}), nil
}

// readBridgeNames returns the names of the bridges by the client ids that the members have configured for them.
func (in *importer) readBridgeNames(ctx context.Context) (map[string]string, error) {
	ctx, cancel := in.f.Context(ctx)
	defer cancel()
	resp, err := pb.NewSettingServiceClient(in.conn).ShowSettings(ctx, &pb.ShowSettingsRequest{All: true})
	names := map[string]string{}
	for _, node := range resp.GetNodes() {
		for _, s := range node.GetSettings() {
			key := strings.Split(s.GetKey(), ".") // vmq_bridge.tcp.NAME.client_id
			if len(key) == 4 && key[0] == "vmq_bridge" && key[3] == "client_id" && s.GetValue() != "auto" {
				names[s.GetValue()] = key[2]
			}
		}
	}
	return names, err
}

// awaitBridges waits until the bridges have forwarded their messages to VerneMQ. A message that was published here before a
// session was copied reaches that session only through its old queue.
func (in *importer) awaitBridges(ctx context.Context) error {
	limited, cancel := in.f.Context(ctx)
	defer cancel()
	for _, name := range in.bridges {
		if isEmptied := cadence.Await(limited, pollInterval, func() bool { return in.isBridgeEmpty(limited, name) }); !isEmptied {
			return command.Partial("no queue was moved, because the bridge %q is not running or has a backlog; check \"mqadmin bridge show\", or "+
				"delete the session of a removed bridge in VerneMQ, and repeat the command", name)
		}
	}
	return nil
}

func (in *importer) isBridgeEmpty(ctx context.Context, name string) bool {
	find := func(ctx context.Context) *pb.Bridge {
		resp, _ := pb.NewBridgeServiceClient(in.conn).ShowBridges(ctx, &pb.ShowBridgesRequest{}) // after an error, the caller asks again
		if i := slices.IndexFunc(resp.GetBridges(), func(b *pb.Bridge) bool { return b.GetName() == name }); i >= 0 {
			return resp.GetBridges()[i]
		}
		return nil
	}
	b := find(ctx)
	if b.GetState() == "standby" && b.GetNode() != "" {
		b = find(adminclient.OnNode(ctx, b.GetNode()))
	}
	return b.GetState() == "connected" && b.GetWaiting() == 0
}
