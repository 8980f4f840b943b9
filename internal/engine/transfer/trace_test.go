package transfer

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/storage/msgstore"
)

// TestTraces replays the files in testdata. A line "NODE: command" is an event, and the indented lines below it
// are its decisions and writes. The invariants are checked after each event. UPDATE_GOLDEN=1 rewrites the indented lines.
func TestTraces(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no traces: %v", err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			want, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			got := replay(t, string(want))
			if os.Getenv("UPDATE_GOLDEN") != "" {
				if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
			} else if diff := gocmp.Diff(string(want), got); diff != "" {
				t.Errorf("trace (-want +got):\n%s", diff)
			}
		})
	}
}

// trace is one session on several nodes.
type trace struct {
	t     *testing.T
	env   Env
	nodes map[string]*node
	out   strings.Builder
}

// node plays the part of package queue: it applies the results of the transitions to a disk in memory.
type node struct {
	*trace
	state       State
	messages    map[uint64]msgstore.Stored
	keys        map[slotID]Key
	unconfirmed []byte
}

type slotID struct {
	ring Key
	slot uint16
}

func replay(t *testing.T, script string) string {
	tr := &trace{t: t, env: Env{Limits: Limits{Messages: 256, Nodes: 8}, Now: 1000, ProtectFor: 30}, nodes: map[string]*node{}}
	for line := range strings.Lines(script) {
		if strings.HasPrefix(line, " ") {
			continue
		}
		tr.out.WriteString(line)
		switch words := strings.Fields(line); {
		case len(words) == 0 || words[0] == "#":
		case words[0] == "limits":
			tr.env.Limits = Limits{Messages: int(option(words, "messages")), Nodes: int(option(words, "nodes"))}
		case words[0] == "wait":
			tr.env.Now += int64(option(words, "seconds"))
		default:
			n := tr.node(strings.TrimSuffix(words[0], ":"))
			n.run(words[1], words[2:])
			n.checkInvariants(line)
		}
	}
	return tr.out.String()
}

func (tr *trace) node(name string) *node {
	if tr.nodes[name] == nil {
		tr.nodes[name] = &node{trace: tr, messages: map[uint64]msgstore.Stored{}, keys: map[slotID]Key{}}
		tr.nodes[name].state.RestoreSequence(0, 0, 0)
	}
	return tr.nodes[name]
}

func (tr *trace) printf(format string, args ...any) {
	fmt.Fprintf(&tr.out, "    "+format+"\n", args...)
}

func (n *node) run(command string, args []string) {
	s := &n.state
	switch command {
	case "open": // [importing]
		s.Open(slices.Contains(args, "importing"), 0)
	case "attach":
		s.Attach()
	case "end-import":
		s.EndImport()
	case "drain":
		s.Drain()
	case "restart":
		n.state = n.load()
		s.Restart()
	case "return": // the session comes back to this node, which opens a new queue
		n.state = n.load()
		s.Open(true, 0)
		s.Return()
		for _, m := range n.queue() {
			w, _ := s.RecordLeftBehind(m, n.env)
			n.write(w)
		}
	case "deliver": // MESSAGE...
		for _, arg := range args {
			n.deliver(parseMessage(arg))
		}
	case "revoke": // MESSAGE
		n.write(s.Revoke(KeyOfStored(parseMessage(args[0]))))
		maps.DeleteFunc(n.messages, func(_ uint64, m msgstore.Stored) bool { return formatMessage(m) == args[0] })
	case "routed": // MESSAGE
		n.write(s.RecordRouted(KeyOfStored(parseMessage(args[0])), n.env))
	case "send": // the client receives and acknowledges all messages that are not withheld
		for _, m := range n.queue() {
			if !s.IsWithheld(m.Seq) {
				n.printf("client receives %s", formatMessage(m))
				delete(n.messages, m.Seq)
			}
		}
	case "pull": // SOURCE [limit=N] [continued] [earlier] [several] [inbound] [as-new]
		n.pull(args[0], args[1:])
	case "hand-over": // count=N: the new owner confirms the first N messages
		for _, m := range n.queue()[:option(args, "count")] {
			w, wasWithheld := s.HandOver(m, n.env)
			n.delete(m.Seq)
			n.write(w)
			n.saveUnconfirmed(wasWithheld)
		}
	case "confirm": // SOURCE, or "all"
		if args[0] == "all" {
			s.EndSources(n.env)
		}
		released, save := s.Confirm(func(source message.NodeID, _ message.Epoch) bool {
			return args[0] == "all" || source == nodeID(args[0])
		})
		for _, seq := range released {
			n.printf("release %s", formatMessage(n.messages[seq]))
		}
		n.saveUnconfirmed(save)
	default:
		n.t.Fatalf("unknown command %q", command)
	}
}

func (n *node) deliver(m msgstore.Stored) {
	verdict := New
	if m.Entry.QoS == 2 {
		verdict = n.state.Check(KeyOfStored(m), n.env.Limits)
	}
	switch verdict {
	case Duplicate:
		n.printf("drop duplicate %s", formatMessage(m))
		return
	case TooOld:
		n.printf("%s is too old to check", formatMessage(m))
	}
	n.enqueue(m, Placement{Seq: n.state.AssignSeq()})
	if m.Entry.QoS == 2 {
		n.write(n.state.Receive(KeyOfStored(m), n.env))
	}
}

func (n *node) pull(name string, args []string) {
	source, has := n.node(name), func(flag string) bool { return slices.Contains(args, flag) }
	source.state.Drain()
	all := source.queue()
	p := Part{
		Pull: Pull{
			Source: nodeID(name), Earlier: has("earlier"), First: !has("continued"), SeveralSources: has("several"),
			Inbound: has("inbound"), SendAsNew: has("as-new"),
		},
		Messages: all[:cmp.Or(option(args, "limit"), uint64(len(all)))],
	}
	if p.Last = len(p.Messages) == len(all); p.First || p.Last {
		p.Keys = source.state.ExportKeys(nil)
	}
	if !p.First {
		p.From = 1
	}
	for _, m := range p.Messages {
		if source.state.IsWithheld(m.Seq) {
			p.Unconfirmed = append(p.Unconfirmed, m.Seq)
		}
	}
	for _, seq := range slices.Concat(n.state.SeqsToCompare(p.Pull)...) {
		p.Withheld = append(p.Withheld, n.messages[seq])
	}
	r, ok := n.state.Import(p, n.env)
	if !ok {
		n.printf("refused")
	}
	for _, seq := range r.Delete {
		n.delete(seq)
	}
	for _, at := range r.Enqueue {
		n.enqueue(p.Messages[at.Index], at)
	}
	for _, w := range r.Keys {
		n.write(w)
	}
	n.saveUnconfirmed(r.SaveUnconfirmed)
	if r.AdoptInbound {
		n.printf("adopt inbound packet identifiers")
	}
}

func (n *node) enqueue(m msgstore.Stored, at Placement) {
	if _, used := n.messages[at.Seq]; used {
		n.t.Errorf("sequence number %s is assigned twice", formatSeq(at.Seq))
	}
	m.Seq = at.Seq
	n.messages[m.Seq] = m
	n.printf("enqueue %s at %s%s", formatMessage(m), formatSeq(m.Seq), map[bool]string{true: ", withheld"}[at.Withheld])
}

func (n *node) delete(seq uint64) {
	n.printf("delete %s", formatMessage(n.messages[seq]))
	delete(n.messages, seq)
}

func (n *node) write(w KeyWrite) {
	if w.Evict {
		n.printf("evict the keys of node %d", w.Evicted.Origin)
		maps.DeleteFunc(n.keys, func(id slotID, _ Key) bool { return id.ring == w.Evicted })
	}
	if w.Put {
		n.printf("slot %d of node %d: %s", w.Slot, w.Key.Origin, formatKey(w.Key))
		n.keys[slotID{Key{Origin: w.Key.Origin, Incarnation: w.Key.Incarnation}, w.Slot}] = w.Key
	}
}

func (n *node) saveUnconfirmed(save bool) {
	if save {
		n.unconfirmed = n.state.EncodeUnconfirmed()
	}
}

// queue returns the stored messages in order.
func (n *node) queue() []msgstore.Stored {
	return slices.SortedFunc(maps.Values(n.messages), func(a, b msgstore.Stored) int { return cmp.Compare(a.Seq, b.Seq) })
}

// load returns the state that the disk describes.
func (n *node) load() (s State) {
	var next, firstImported, lastImported uint64
	stored := map[uint64]bool{}
	for _, m := range n.queue() {
		if next, stored[m.Seq] = m.Seq+1, true; m.Seq < OwnBase {
			firstImported, lastImported = cmp.Or(firstImported, m.Seq), m.Seq
		}
	}
	s.RestoreSequence(next, firstImported, lastImported)
	for _, id := range slices.SortedFunc(maps.Keys(n.keys), func(a, b slotID) int {
		return cmp.Or(cmp.Compare(a.ring.Origin, b.ring.Origin), cmp.Compare(a.slot, b.slot))
	}) {
		s.RestoreKey(id.slot, n.keys[id])
	}
	if _, err := s.RestoreUnconfirmed(n.unconfirmed); err != nil {
		n.t.Fatal(err)
	}
	s.KeepWithheld(stored)
	return s
}

// checkInvariants checks the numbered invariants of DESIGN.md that concern a single node.
func (n *node) checkInvariants(event string) {
	fail := func(format string, args ...any) { n.t.Errorf("after %s%s", event, fmt.Sprintf(format, args...)) }
	restored, withheld, queued := n.load(), 0, map[Key]bool{}
	sorted := func(s *State) []Key {
		return slices.SortedFunc(slices.Values(s.ExportKeys(nil)), func(a, b Key) int { return cmp.Or(cmp.Compare(a.Origin, b.Origin), cmp.Compare(a.Mark, b.Mark)) })
	}
	if diff := gocmp.Diff(sorted(&n.state), sorted(&restored)); diff != "" {
		fail("1: keys (-memory +disk):\n%s", diff)
	}
	for seq, m := range n.messages {
		if n.state.IsWithheld(seq) != restored.IsWithheld(seq) {
			fail("1: a restart changes whether %s is withheld", formatMessage(m))
		}
		if n.state.IsWithheld(seq) {
			withheld++
		}
		k := KeyOfStored(m)
		if m.Entry.QoS == 2 && (queued[k] || n.state.keys.locate(k) == elsewhere) {
			fail("2: %s is queued twice, or is marked as elsewhere", formatMessage(m))
		}
		queued[k] = true
		if seq >= n.state.NextSeq() {
			fail("4: %s is not below NextSeq", formatSeq(seq))
		}
	}
	if withheld != n.state.CountWithheld() {
		fail("3: %d messages are withheld, but only %d of them are stored", n.state.CountWithheld(), withheld)
	}
	if len(n.state.keys.rings) > maxRingFactor*n.env.Nodes {
		fail("5: %d rings", len(n.state.keys.rings))
	}
}

func nodeID(name string) message.NodeID { return message.NodeID(name[0]) }

// option returns N of the word name=N, or 0.
func option(words []string, name string) (n uint64) {
	for _, word := range words {
		if value, ok := strings.CutPrefix(word, name+"="); ok {
			n, _ = strconv.ParseUint(value, 10, 64)
		}
	}
	return n
}

// parseMessage reads ORIGIN.SEQUENCE, a QoS 2 message, with an optional suffix: /qos1, /released or /shared.
func parseMessage(text string) msgstore.Stored {
	m := msgstore.Stored{Message: &message.Message{Topic: text}, Entry: msgstore.Entry{QoS: 2}}
	id, suffix, _ := strings.Cut(text, "/")
	if _, err := fmt.Sscanf(id, "%d.%d", &m.Message.ID.Origin, &m.Message.ID.Sequence); err != nil {
		panic(fmt.Sprintf("message %q: %v", text, err))
	}
	switch suffix {
	case "qos1":
		m.Entry.QoS = 1
	case "released":
		m.Entry.State = msgstore.Released
	case "shared":
		m.Entry.Group, m.Entry.Filter = "g", "t"
	}
	return m
}

func formatMessage(m msgstore.Stored) string { return m.Message.Topic }

func formatKey(k Key) string {
	if k.Mark == 0 {
		return "empty"
	}
	text := fmt.Sprintf("%d.%d", k.Origin, k.Mark>>markSequenceShift)
	if k.Mark&markTagMask != 0 {
		text += "/shared"
	}
	if k.Mark&markElsewhere != 0 {
		return text + " elsewhere"
	}
	return text + " here"
}

func formatSeq(seq uint64) string {
	if seq < importBase {
		return fmt.Sprintf("-%d:%d", importBase/frontRoom-seq/frontRoom, seq%frontRoom)
	}
	if seq < OwnBase {
		return strconv.FormatUint(seq-importBase+1, 10)
	}
	return fmt.Sprintf("%d:%d", seq/OwnBase, seq%OwnBase)
}
