package backupfile

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/klauspost/compress/zstd"
	"google.golang.org/protobuf/testing/protocmp"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

type records struct {
	Provision []*metapb.Provision
	Retained  []*message.Message
	Sessions  []Session
	Queued    []Queued
}

func sample() records {
	a, b := message.SessionID{ClientID: "a"}, message.SessionID{Mountpoint: "m", ClientID: "bä"}
	shared := &message.Message{ID: message.ID{Origin: 1, Sequence: 1}, Topic: "t", QoS: 2, Payload: bytes.Repeat([]byte("x"), minShared)}
	small := &message.Message{
		ID: message.ID{Origin: 1, Sequence: 2}, Mountpoint: "m", Topic: "u", QoS: 1, Payload: []byte("y"), Expires: 5, Publisher: "p",
		Properties: &message.Properties{ContentType: "text/plain", User: []message.UserProperty{{Name: "k", Value: "v"}}},
	}
	return records{
		Provision: []*metapb.Provision{{
			PutAccounts: []*metapb.Account{{Name: "ann", Hash: "h"}}, Rules: []*metapb.Rule{{Topic: "#", Access: 1}},
			PutBans: []*metapb.Ban{{Target: &metapb.BanTarget{Kind: 1, Name: "c"}}}, PutKeys: []*metapb.Key{{Hash: []byte("k"), Scope: "mgmt"}},
			Settings: &metapb.ChangeSettings{Set: []*metapb.Setting{{Key: "k", Value: "v"}}},
		}},
		Retained: []*message.Message{small},
		Sessions: []Session{
			{
				ID: a, Expiry: 60, OfflineSince: 7, User: &message.User{},
				Subscriptions: []message.Subscription{{Filter: "t", QoS: 2, Identifier: 3}, {Filter: "$share/g/#"}},
			},
			{ID: b, Expiry: message.NeverExpires, User: &message.User{Name: "ann", Named: true}, SubscriptionsRemoved: true},
		},
		Queued: []Queued{
			{a, shared, Entry{QoS: 2, SubscriptionIDs: []uint32{3}}, false},
			{b, small, Entry{QoS: 1, Retain: true}, false},
			{a, shared, Entry{QoS: 1, Group: "g", Filter: "#"}, false},
		},
	}
}

func write(t testing.TB, r records) ([]byte, *pb.BackupContents) {
	t.Helper()
	var file bytes.Buffer
	w, err := NewWriter(&file, &Header{Created: 1700000000000, Cluster: 9, Version: "1", Nodes: []string{"n1"}, MissingNodes: []string{"n2"}})
	for _, p := range r.Provision {
		err = errors.Join(err, w.AddProvision(p))
	}
	for _, m := range r.Retained {
		err = errors.Join(err, w.AddRetained(m))
	}
	for _, s := range r.Sessions {
		err = errors.Join(err, w.AddSession(s))
	}
	for _, q := range r.Queued {
		err = errors.Join(err, w.AddQueued(q))
	}
	w.CountOmitted()
	contents, finishErr := w.Finish()
	if err = errors.Join(err, finishErr); err != nil {
		t.Fatal(err)
	}
	return file.Bytes(), contents
}

func read(in io.Reader) (r records, contents *pb.BackupContents, err error) {
	contents, err = Read(in, Visitor{
		OnProvision: func(p *metapb.Provision) error { r.Provision = append(r.Provision, p); return nil },
		OnRetained:  func(m *message.Message) error { r.Retained = append(r.Retained, m); return nil },
		OnSession:   func(s Session) error { r.Sessions = append(r.Sessions, s); return nil },
		OnQueued:    func(q Queued) error { r.Queued = append(r.Queued, q); return nil },
	})
	return r, contents, err
}

func diff(want, got any) string {
	return cmp.Diff(want, got, protocmp.Transform(), cmpopts.IgnoreUnexported(message.Message{}), cmpopts.EquateEmpty())
}

func expectInvalid(t *testing.T, file []byte, text string) {
	t.Helper()
	_, _, err := read(bytes.NewReader(file))
	if _, ok := errors.AsType[*InvalidError](err); !ok || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want an InvalidError with %q, for %x", err, text, file)
	}
}

func TestRoundTrip(t *testing.T) {
	file, written := write(t, sample())
	got, contents, err := read(iotest.OneByteReader(bytes.NewReader(file)))
	if err != nil {
		t.Fatal(err)
	}
	if d := diff(sample(), got) + diff(written, contents); d != "" {
		t.Error(d)
	}
	want := &pb.BackupContents{
		Format: format, Created: contents.GetCreated(), Cluster: "0000000000000009", Version: "1", Nodes: []string{"n1"}, MissingNodes: []string{"n2"},
		Sessions: 2, Subscriptions: 2, Messages: 3, PayloadBytes: 2*minShared + 1, OmittedMessages: 1, Retained: 1,
		Users: 1, Rules: 1, Bans: 1, ApiKeys: 1, Settings: 1, FileBytes: uint64(len(file)),
	}
	if d := diff(want, contents); d != "" {
		t.Error(d)
	}
}

// Every later version has to read this file, so it is written only if it does not exist.
func TestReadsFormat1(t *testing.T) {
	const path = "testdata/format-1.backup"
	file, err := os.ReadFile(path)
	if err != nil && os.Getenv("UPDATE_GOLDEN") != "" {
		file, _ = write(t, sample())
		err = errors.Join(os.MkdirAll("testdata", 0o755), os.WriteFile(path, file, 0o644))
	}
	if err != nil {
		t.Fatal(err)
	}
	got, _, err := read(bytes.NewReader(file))
	if d := diff(sample(), got); err != nil || d != "" {
		t.Error(err, d)
	}
}

func TestEveryDamageIsFound(t *testing.T) {
	file, _ := write(t, sample())
	for i := range file {
		expectInvalid(t, file[:i], "")
		changed := bytes.Clone(file)
		changed[i] ^= 1 << (i % 8)
		expectInvalid(t, changed, "")
	}
	expectInvalid(t, append(bytes.Clone(file), '\n'), "")
	expectInvalid(t, append(bytes.Clone(file), file...), "")
}

func TestErrorsNameTheCause(t *testing.T) {
	file, _ := write(t, sample())
	for text, content := range map[string]string{
		"is empty":         "",
		"is truncated":     string(file[:len(file)/2]),
		"checksum":         string(file[:len(file)-1]) + string([]byte{^file[len(file)-1]}),
		"is not a backup":  "users: []\n",
		"gzip":             "\x1f\x8b\x08\x00",
		"PowerShell":       "\xff\xfeM\x00Q\x00B\x00A\x00",
		"a newer version":  magic + "\x7f" + string(file[len(magic)+1:]),
		"unknown session":  string(first(write(t, records{Queued: sample().Queued}))),
		"out of order":     string(first(write(t, records{Sessions: []Session{sample().Sessions[1], sample().Sessions[0]}}))),
		"it deletes users": string(first(write(t, records{Provision: []*metapb.Provision{{DropAccounts: []string{"ann"}}}}))),
	} {
		expectInvalid(t, []byte(content), text)
	}
	if _, _, err := read(io.MultiReader(bytes.NewReader(file[:60]), iotest.ErrReader(os.ErrClosed))); !errors.Is(err, os.ErrClosed) {
		t.Errorf("a failed read is reported as %v", err)
	}
}

func first(file []byte, _ *pb.BackupContents) []byte { return file }

// The messages are larger than zstd's window, and together larger than sharedBytes.
func TestSharedMessagesAreStoredOnceWhileTheyAreRecent(t *testing.T) {
	const size = sharedBytes / 8
	r, payload := records{Sessions: sample().Sessions}, make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(payload)
	for _, sequence := range []uint64{1, 1, 2, 1, 3, 4, 5, 6, 7, 8, 8, 1} {
		m := &message.Message{ID: message.ID{Origin: 1, Sequence: sequence}, Topic: "t", Payload: payload}
		r.Queued = append(r.Queued, Queued{Session: r.Sessions[0].ID, Message: m})
	}
	file, _ := write(t, r)
	if copies := len(file) / size; copies != 9 {
		t.Errorf("the file has %d payloads, want 9", copies)
	}
	got, _, err := read(bytes.NewReader(file))
	if err != nil || len(got.Queued) != len(r.Queued) {
		t.Fatalf("%d messages, %v", len(got.Queued), err)
	}
	for i, q := range got.Queued {
		if q.Message.ID != r.Queued[i].Message.ID || !bytes.Equal(q.Message.Payload, payload) {
			t.Errorf("message %d differs", i)
		}
	}
}

// FuzzRead takes its input both as a file and as the records of a file, because random bytes rarely pass zstd and the checksum.
func FuzzRead(f *testing.F) {
	file, _ := write(f, sample())
	unpacker, _ := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
	defer unpacker.Close()
	plain, err := unpacker.DecodeAll(file[len(magic)+1:len(file)-sha256.Size], nil)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(file)
	f.Add(plain)
	packer, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(window))
	f.Fuzz(func(t *testing.T, input []byte) {
		packed := packer.EncodeAll(input, append([]byte(magic), format))
		sum := sha256.Sum256(packed)
		for _, file := range [][]byte{input, append(packed, sum[:]...)} {
			got, contents, err := read(bytes.NewReader(file))
			if _, ok := errors.AsType[*InvalidError](err); ok {
				continue
			}
			if err != nil || contents.GetMessages() != uint64(len(got.Queued)) {
				t.Fatalf("%v, %v", contents, err)
			}
			if _, _, err := read(bytes.NewReader(first(write(t, got)))); err != nil {
				t.Fatalf("the records were accepted, but not after they were written again: %v", err)
			}
		}
	})
}

func TestLoginsAndLogoutsAreNotCountedAsKeys(t *testing.T) {
	keys := []*metapb.Key{{Hash: []byte("k"), Scope: "mgmt"}, {Hash: []byte("l"), Scope: "logout"}}
	file, written := write(t, records{Provision: []*metapb.Provision{{PutKeys: keys}}})
	_, verified, err := read(bytes.NewReader(file))
	if err != nil || written.GetApiKeys() != 1 || verified.GetApiKeys() != 1 {
		t.Errorf("the writer counts %d keys, and the reader %d, with the error %v", written.GetApiKeys(), verified.GetApiKeys(), err)
	}
}
