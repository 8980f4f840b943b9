package migratecmd

import (
	"bytes"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/sync/errgroup"

	adminclient "github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/remedy"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/base/textfile"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// session is a session of the old broker. mosquitto reports nothing about it, so only its id and subscriptions are known.
type session struct {
	id                message.SessionID
	subs              []message.Subscription
	waiting           int64 // messages in its queue while it is offline
	isClean, isOnline bool
	// nodes are those of VerneMQ that have messages of the session. Only the listings of queueLengths have them.
	nodes []string
	// isBusy: the client, or another member of one of its groups, is online. A copy would collect the work that they do.
	isBusy bool
	// imported is nil unless the import has succeeded.
	imported *pb.ImportSessionResponse
}

// subscribe adds or replaces a subscription.
func (s *session) subscribe(sub message.Subscription) {
	s.subs = append(slices.DeleteFunc(s.subs, func(old message.Subscription) bool { return old.Filter == sub.Filter }), sub)
}

type groupKey struct{ mountpoint, filter string }

func (s *session) listGroups() (groups []groupKey) {
	for _, sub := range s.subs {
		if topic.IsShared(sub.Filter) {
			groups = append(groups, groupKey{s.id.Mountpoint, sub.Filter})
		}
	}
	return groups
}

// sessionList collects sessions from rows, in their order.
type sessionList struct {
	all  []*session
	byID map[message.SessionID]*session
}

// open finds or adds a session.
func (l *sessionList) open(id message.SessionID) *session {
	if l.byID == nil {
		l.byID = map[message.SessionID]*session{}
	}
	if l.byID[id] == nil {
		l.byID[id] = &session{id: id}
		l.all = append(l.all, l.byID[id])
	}
	return l.byID[id]
}

// selectSessions returns the durable sessions of the old broker, or those of them that --clients has named.
func (in *importer) selectSessions(ctx context.Context, src *source, named []*session) ([]*session, error) {
	if src.o.from == fromMosquitto {
		return named, nil
	}
	in.progress.Report("reading the sessions of " + src.o.api)
	list, err := src.readSessions(ctx)
	if err != nil {
		return nil, err
	}
	if own := list.byID[message.SessionID{Mountpoint: src.o.mountpoint, ClientID: src.o.clientID}]; own != nil && own.waiting > 0 {
		return nil, command.Usage("client-id=%s has queued messages, which a login with a clean session would delete; choose another ID", src.o.clientID)
	}
	all, err := in.dropOwnBridges(ctx, list.all)
	if err != nil {
		return nil, err
	}
	if online := slices.IndexFunc(all, func(s *session) bool { return s.isOnline }); online >= 0 && src.o.queues && len(in.bridges) == 0 {
		in.f.Note("warning: clients such as %q are still connected to VerneMQ; messages that they publish from now on may stay there", all[online].id.ClientID)
	}
	if !src.o.includeOnline {
		markBusy(all)
	}
	isNamed := map[message.SessionID]bool{}
	for _, s := range named {
		isNamed[s.id] = true
		if list.byID[s.id] == nil {
			in.addNote("warning: VerneMQ has no session to import for the client %q", s.id.ClientID)
		}
	}
	return slices.DeleteFunc(all, func(s *session) bool {
		isEmpty := len(s.subs) == 0 && s.waiting == 0
		return s.isClean || isEmpty || named != nil && !isNamed[s.id]
	}), nil
}

func markBusy(all []*session) {
	hasOnlineMember := map[groupKey]bool{}
	for _, s := range all {
		for _, g := range s.listGroups() {
			hasOnlineMember[g] = hasOnlineMember[g] || s.isOnline
		}
	}
	for _, s := range all {
		s.isBusy = s.isOnline || slices.ContainsFunc(s.listGroups(), func(g groupKey) bool { return hasOnlineMember[g] })
	}
}

// importSessions spreads the sessions over the members. With mustMove, a busy session is a failure.
func (in *importer) importSessions(ctx context.Context, list []*session, mustMove bool) error {
	if len(list) == 0 {
		return nil
	}
	t, busy := in.tally("sessions"), uint64(0)
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(workers)
	for i, s := range list {
		if running.Err() != nil {
			break
		}
		node := ""
		if len(in.members) > 0 {
			node = in.members[i%len(in.members)]
		}
		switch {
		case !s.isBusy:
			group.Go(func() error { return in.importSession(running, t, s, node) })
		case mustMove:
			in.countFailure(t, s.id.ClientID, "this client or a member of its shared group is connected to VerneMQ; disconnect it first")
		default:
			busy++
			group.Go(func() error { return in.checkForCopy(running, t, s) })
		}
		in.report(t, len(list), false)
	}
	if err := group.Wait(); err != nil {
		return err
	}
	if busy > 0 {
		in.addNote("warning: skipped %s whose clients or shared groups are still working on VerneMQ; repeat the command when they "+
			"have disconnected, or use --include-online", human.Count(busy, "session"))
	}
	in.report(t, len(list), true)
	return ctx.Err()
}

func (in *importer) importSession(ctx context.Context, t *tally, s *session, node string) (err error) {
	req := &pb.ImportSessionRequest{ClientId: s.id.ClientID, Mountpoint: s.id.Mountpoint}
	for _, sub := range s.subs {
		req.Subscriptions = append(req.Subscriptions, &pb.ImportedSubscription{
			Topic: sub.Filter, Qos: uint32(sub.QoS), NoLocal: sub.NoLocal, RetainAsPublished: sub.RetainAsPublished,
		})
	}
	ctx, cancel := in.f.Context(ctx)
	defer cancel()
	if node != "" {
		ctx = adminclient.OnNode(ctx, node)
	}
	s.imported, err = pb.NewSessionServiceClient(in.conn).ImportSession(ctx, req)
	return in.count(t, s.id.ClientID, s.imported.GetOutcome(), err)
}

// checkForCopy reports a busy session that an earlier run has copied. It deletes nothing, because the copy may have a moved queue.
func (in *importer) checkForCopy(ctx context.Context, t *tally, s *session) error {
	if len(in.bridges) == 0 {
		return nil
	}
	ctx, cancel := in.f.Context(ctx)
	defer cancel()
	resp, err := pb.NewSessionServiceClient(in.conn).ImportSession(ctx,
		&pb.ImportSessionRequest{ClientId: s.id.ClientID, Mountpoint: s.id.Mountpoint, ValidateOnly: true})
	if o := resp.GetOutcome(); o == pb.ImportOutcome_IMPORT_OUTCOME_UPDATED || o == pb.ImportOutcome_IMPORT_OUTCOME_UNCHANGED {
		in.countFailure(t, s.id.ClientID, fmt.Sprintf("an earlier copy is collecting work that is also done on VerneMQ; move the client now, or "+
			"delete the copy and its messages with: mqadmin session disconnect client-id=%q --mountpoint=%q --cleanup", s.id.ClientID, s.id.Mountpoint))
	}
	return err
}

// The following functions read the CSV file of --clients.

// readClients returns the sessions that the file names, or nil without a file.
func readClients(o *options) ([]*session, error) {
	if o.clients == "" {
		return nil, nil
	}
	data, err := os.ReadFile(o.clients)
	if err != nil {
		return nil, err
	}
	list, err := parseClients(textfile.Decode(data), o)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", o.clients, err)
	}
	return list, nil
}

// parseClients reads a header and rows. Only mosquitto needs the subscriptions, because VerneMQ reports them.
func parseClients(data []byte, o *options) ([]*session, error) {
	names := []string{"client_id"}
	if o.from == fromMosquitto {
		names = append(names, "topic", "qos")
	}
	r, columns := openTable(data, names)
	if r == nil {
		return nil, fmt.Errorf("the first line must name the columns: %s", strings.Join(names, ","))
	}
	var list sessionList
	for {
		row, err := r.Read()
		switch {
		case errors.Is(err, io.EOF) && len(list.all) == 0:
			return nil, errors.New("the file names no client")
		case errors.Is(err, io.EOF):
			return list.all, nil
		case len(row) > 0 && strings.TrimSpace(strings.Join(row, "")) == "":
			continue
		case err != nil:
			return nil, err
		}
		cells := make([]string, len(columns))
		for i, column := range columns {
			cells[i] = strings.TrimSpace(row[column])
		}
		if err := list.addClient(o.mountpoint, cells); err != nil {
			line, _ := r.FieldPos(0)
			return nil, fmt.Errorf("line %d: %w", line, err)
		}
	}
}

// openTable finds the separator with which the header has all names, and returns their positions. The reader is nil if there is none.
func openTable(data []byte, names []string) (_ *csv.Reader, columns []int) {
	for _, separator := range ",;\t" {
		r := csv.NewReader(bytes.NewReader(data))
		r.Comma = separator
		header, _ := r.Read() // an invalid header lacks the names
		columns = nil
		for _, name := range names {
			columns = append(columns, slices.IndexFunc(header, func(cell string) bool {
				return strings.EqualFold(strings.NewReplacer(" ", "_", "-", "_").Replace(strings.TrimSpace(cell)), name)
			}))
		}
		if !slices.Contains(columns, -1) {
			return r, columns
		}
	}
	return nil, nil
}

// addClient adds a client ID, which a topic filter and its QoS may follow.
func (l *sessionList) addClient(mountpoint string, cells []string) error {
	if cells[0] == "" || !utf8.ValidString(cells[0]) || strings.ContainsFunc(cells[0], unicode.IsControl) {
		return fmt.Errorf("client_id %q is empty, is not valid UTF-8, or has a control character", cells[0])
	}
	s := l.open(message.SessionID{Mountpoint: mountpoint, ClientID: cells[0]})
	if len(cells) == 1 {
		return nil
	}
	if err := topic.ValidateFilter(cells[1], 0); err != nil {
		return fmt.Errorf("topic %q: %w", cells[1], err)
	}
	qos, err := strconv.ParseUint(cells[2], 10, 8)
	if err != nil || qos > 2 {
		return fmt.Errorf("qos %q: valid values are {0|1|2}", cells[2])
	}
	s.subscribe(message.Subscription{Filter: cells[1], QoS: byte(qos)})
	return nil
}

// noteRefusedFilters names the imported subscriptions that the ACL rules of this cluster would refuse.
func (in *importer) noteRefusedFilters(sessions []*session) {
	listed, omitted := 0, uint64(0)
	hasKind := map[bool]bool{}
	for _, s := range sessions {
		refused := s.imported.GetRefusedSubscriptions()
		if len(refused) > 0 && listed >= maxListedFailures {
			omitted++
		}
		isListed := listed < maxListedFailures
		for _, r := range refused {
			hasKind[r.GetWide()] = true
			if isListed {
				listed++
				in.addNote("warning: the ACL rules will refuse %s", r.GetText())
			}
		}
	}
	if omitted > 0 {
		in.addNote("warning: the ACL rules will also refuse filters of %s", human.Count(omitted, "further client"))
	}
	for _, isWide := range []bool{true, false} {
		if hasKind[isWide] {
			in.addNote("note: when its client connects, a refused subscription is removed and its queued messages are not sent; %s",
				remedy.AdviseOnRefusedFilter(isWide))
		}
	}
}
