package state

import (
	"bytes"
	"encoding/hex"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// update makes the tests write the golden files.
var update = os.Getenv("UPDATE_GOLDEN") != ""

// samples returns one command of every kind.
func samples() map[string]*metapb.Command {
	e := &metapb.Epoch{Cluster: 7, Generation: 1, Index: 9}
	sub := &metapb.Subscription{Filter: "a/#", Qos: 2, NoLocal: true, RetainAsPublished: true, RetainHandling: 2, Identifier: 3}
	msg := (&message.Message{Topic: "t", Payload: []byte("p"), Retain: true, QoS: 1}).AppendBinary(nil)
	member := &metapb.Member{Id: 1, Name: "a", Address: "h:1", Version: "v", Incarnation: 2, Up: true, JoinedAt: 3}
	src := &metapb.Source{Node: 1, Epoch: e}
	session := &metapb.Session{
		Mountpoint: "m", Client: "c", Owner: 1, Incarnation: 2, Epoch: e, Sources: []*metapb.Source{src}, Durable: true, Expiry: 4,
		ConnectedAt: 5, OfflineSince: 6, UpperHalf: true, Stamp: 7, StampNode: 8, Wiped: 9, OverlayIndex: 10, Present: true, Previous: 11,
	}
	out := map[string]*metapb.Command{
		"bootstrap":      {Op: &metapb.Command_Bootstrap{Bootstrap: &metapb.Bootstrap{Cluster: 7, Member: member}}},
		"put-member":     {Op: &metapb.Command_PutMember{PutMember: &metapb.PutMember{Member: member}}},
		"drop-member":    {Op: &metapb.Command_DropMember{DropMember: &metapb.DropMember{Id: 1}}},
		"node-up":        {Op: &metapb.Command_NodeUp{NodeUp: &metapb.NodeUp{Node: 1, Incarnation: 2}}},
		"node-down":      {Op: &metapb.Command_NodeDown{NodeDown: &metapb.NodeDown{Node: 1, Incarnation: 2}}},
		"register":       {Op: &metapb.Command_Register{Register: &metapb.Register{Mountpoint: "m", Client: "c", CleanStart: true, Durable: true, Expiry: 4}}},
		"release":        {Op: &metapb.Command_Release{Release: &metapb.Release{Mountpoint: "m", Client: "c", Epoch: e, Durable: true, Expiry: 4, At: 5}}},
		"delete-session": {Op: &metapb.Command_DeleteSession{DeleteSession: &metapb.DeleteSession{Mountpoint: "m", Client: "c", Epoch: e}}},
		"subscribe": {Op: &metapb.Command_Subscribe{Subscribe: &metapb.Subscribe{
			Mountpoint: "m", Client: "c", Epoch: e, Subscriptions: []*metapb.Subscription{sub},
		}}},
		"unsubscribe":     {Op: &metapb.Command_Unsubscribe{Unsubscribe: &metapb.Unsubscribe{Mountpoint: "m", Client: "c", Epoch: e, Filters: []string{"a/#"}}}},
		"set-route":       {Op: &metapb.Command_SetRoute{SetRoute: &metapb.SetRoute{Mountpoint: "m", Filter: "f"}}},
		"clear-route":     {Op: &metapb.Command_ClearRoute{ClearRoute: &metapb.ClearRoute{Mountpoint: "m", Filter: "f"}}},
		"join-shared":     {Op: &metapb.Command_JoinShared{JoinShared: &metapb.JoinShared{Mountpoint: "m", Client: "c", Epoch: e, Subscription: sub}}},
		"leave-shared":    {Op: &metapb.Command_LeaveShared{LeaveShared: &metapb.LeaveShared{Mountpoint: "m", Client: "c", Filter: "f"}}},
		"set-retained":    {Op: &metapb.Command_SetRetained{SetRetained: &metapb.SetRetained{Message: msg}}},
		"delete-retained": {Op: &metapb.Command_DeleteRetained{DeleteRetained: &metapb.DeleteRetained{Mountpoint: "m", Topic: "t"}}},
		"strike-source":   {Op: &metapb.Command_StrikeSource{StrikeSource: &metapb.StrikeSource{Mountpoint: "m", Client: "c", Source: src}}},
		"set-half":        {Op: &metapb.Command_SetHalf{SetHalf: &metapb.SetHalf{Mountpoint: "m", Client: "c", Epoch: e, Upper: true}}},
		"note-user": {Op: &metapb.Command_NoteUser{NoteUser: &metapb.NoteUser{
			Mountpoint: "m", Client: "c", Epoch: e, User: &metapb.User{Name: "u", Named: true}, Narrowed: true,
		}}},
		"import-session":  {Op: &metapb.Command_ImportSession{ImportSession: &metapb.ImportSession{Session: session, Subscriptions: []*metapb.Subscription{sub}}}},
		"import-retained": {Op: &metapb.Command_ImportRetained{ImportRetained: &metapb.ImportRetained{Message: msg}}},
		"put-key": {Op: &metapb.Command_PutKey{PutKey: &metapb.PutKey{Key: &metapb.Key{
			Hash: make([]byte, 32), Scope: "s", Role: "r", Expires: 1, Created: 2, CreatedBy: "b",
		}}}},
		"drop-key":    {Op: &metapb.Command_DropKey{DropKey: &metapb.DropKey{Hash: make([]byte, 32), Scope: "s"}}},
		"raise-level": {Op: &metapb.Command_RaiseLevel{RaiseLevel: &metapb.RaiseLevel{Level: 2}}},
		"change-settings": {Op: &metapb.Command_ChangeSettings{ChangeSettings: &metapb.ChangeSettings{
			Set: []*metapb.Setting{{Key: "k", Value: "v"}}, Drop: []string{"l"},
		}}},
		"trim-tombstones": {Op: &metapb.Command_TrimTombstones{TrimTombstones: &metapb.TrimTombstones{Index: 9}}},
		"put-group": NewCommand(&metapb.PutGroup{Former: &metapb.Group{Name: "g"}, Group: &metapb.Group{
			Mountpoint: "m", Name: "g", Filter: "t/#", MaxMessages: 1, MaxBytes: 2, Overflow: "refuse", DeliveryLimit: 3, AckTimeout: 4,
			MessageExpiry: 5, Window: 6, Policy: "random", Paused: true,
		}}),
		"put-ban": {Op: &metapb.Command_PutBan{PutBan: &metapb.PutBan{Ban: &metapb.Ban{
			Target: &metapb.BanTarget{Kind: 1, Mountpoint: "m", Name: "c"}, Reason: "r", Expires: 1, Created: 2, CreatedBy: "b",
		}}}},
		"provision": {Op: &metapb.Command_Provision{Provision: &metapb.Provision{
			IfAccount: &metapb.Account{Name: "u"}, PutAccounts: []*metapb.Account{{Name: "u", Hash: "h"}}, DropAccounts: []string{"v"},
			Rules:   []*metapb.Rule{{User: "u", Topic: "t/#", Access: 3}},
			PutBans: []*metapb.Ban{{Target: &metapb.BanTarget{Kind: 1, Name: "c"}}}, DropBans: []*metapb.BanTarget{{Kind: 2, Name: "u"}},
			PutKeys: []*metapb.Key{{Hash: make([]byte, 32), Scope: "s"}}, DropKeys: []*metapb.DropKey{{Hash: make([]byte, 32), Scope: "t"}},
			Settings: &metapb.ChangeSettings{Drop: []string{"l"}},
		}}},
		"set-restore": {Op: &metapb.Command_SetRestore{SetRestore: &metapb.SetRestore{Id: 7, Finished: true}}},
		"put-replica": NewCommand(&metapb.PutReplica{Replica: ReplicaToPB(Replica{
			Node: 1, Holder: 2, Store: 3, Log: 4, Copied: 5, Behind: true, MayGoAlone: true,
		})}),
		"retire":        NewCommand(&metapb.Retire{Jobs: 2}),
		"reserve-stop":  NewCommand(&metapb.ReserveStop{Release: true}),
		"fence-replica": NewCommand(&metapb.FenceReplica{Node: 1, Log: 4, Position: 5}),
		"add-source":    NewCommand(&metapb.AddSource{Mountpoint: "m", Client: "c", Node: 1, Epoch: &metapb.Epoch{Cluster: 1, Index: 2}}),
		"drop-replica":  NewCommand(&metapb.DropReplica{Node: 1, Log: 4}),
		"copy-source": NewCommand(NewCopySource(message.SessionID{Mountpoint: "m", ClientID: "c"}, message.Epoch{Cluster: 1, Index: 2},
			CopiedQueue{Node: 1, Store: 3, Log: 4, Position: 5, Exact: true, Spools: []CopiedSpool{{2, 6}}})),
		"drop-will":        {Op: &metapb.Command_DropWill{DropWill: &metapb.DropWill{Mountpoint: "m", Client: "c", Token: 7}}},
		"drop-ban":         {Op: &metapb.Command_DropBan{DropBan: &metapb.DropBan{Target: &metapb.BanTarget{Kind: 3, Name: "192.0.2.0/24"}, ExpiredAt: 1}}},
		"begin-generation": {Op: &metapb.Command_BeginGeneration{BeginGeneration: &metapb.BeginGeneration{Number: 1, Random: 2, Gone: []uint64{3}}}},
	}
	for _, c := range out {
		c.Origin, c.Incarnation, c.Sequence, c.Stamp, c.Wall, c.Overlay = 1, 2, 3, 4<<16, 5, true
	}
	return out
}

func TestCommandsAreGolden(t *testing.T) {
	all := samples()
	if n := (&metapb.Command{}).ProtoReflect().Descriptor().Oneofs().ByName("op").Fields().Len(); n != len(all) {
		t.Errorf("%d kinds of commands, %d samples", n, len(all))
	}
	for name, c := range all {
		raw, err := proto.MarshalOptions{Deterministic: true}.Marshal(c)
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join("testdata", "command-v1-"+name+".hex")
		if update {
			if err := os.MkdirAll("testdata", 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(hex.EncodeToString(EncodeEntry([][]byte{raw}))+"\n"), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		b, err := hex.DecodeString(strings.TrimSpace(string(text)))
		if err != nil {
			t.Fatal(err)
		}
		got, err := DecodeEntry(b)
		if err != nil || len(got) != 1 || !proto.Equal(got[0], c) {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
}

func FuzzDecodeEntry(f *testing.F) {
	for _, c := range samples() {
		raw, _ := proto.Marshal(c)
		f.Add(EncodeEntry([][]byte{raw}))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		commands, err := DecodeEntry(b)
		if err != nil {
			return
		}
		s, index := twoMembers(t, newMaker())
		s.local = true
		for _, c := range commands {
			if _, err := s.Apply(index, c); err != nil {
				t.Fatal(err)
			}
		}
		reload(t, s)
	})
}

func FuzzReadSnapshot(f *testing.F) {
	m := newMaker()
	s, index := twoMembers(f, m)
	r, _ := s.Apply(index, m.from(1, registerCmd("c", false, true)))
	_, _ = s.Apply(index+1, m.from(1, subscribeCmd("c", r.Registration.Epoch, "$share/g/f", 1)))
	_, _ = s.Apply(index+2, m.from(1, retainedCmd("t", "p")))
	var b bytes.Buffer
	if err := s.WriteSnapshot(&b, func(int) error { return nil }); err != nil {
		f.Fatal(err)
	}
	f.Add(b.Bytes())
	f.Fuzz(func(t *testing.T, b []byte) {
		if s, err := readSnapshot(bytes.NewReader(b)); err == nil {
			reload(t, s)
		}
	})
}
