package meta

import (
	"context"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/mqadmin/mqadmin/internal/cluster/ban"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
)

// PutKey adds an API key. It needs a quorum: otherwise a deleted key could return with the journal
// of a node that was isolated.
func (s *Store) PutKey(ctx context.Context, k *state.Key) (existed bool, err error) {
	return s.proposeForOne(ctx, &metapb.PutKey{Key: k}, false)
}

// PutLogout is PutKey for a record about a login to the console. It needs no quorum, and waits until the other nodes have the record,
// because the browser's next request may go to one of them.
func (s *Store) PutLogout(ctx context.Context, k *state.Key) (existed bool, err error) {
	res, err := s.proposeOp(ctx, newRevocation(&metapb.PutKey{Key: k}))
	if err != nil {
		return false, err
	}
	return padAnswers(res.Existed, 1, false)[0], s.WaitVisible(ctx, res.Index)
}

// DropKey removes an API key; existed reports whether there was one. It needs no quorum.
func (s *Store) DropKey(ctx context.Context, hash []byte, scope string) (existed bool, err error) {
	return s.revokeOne(ctx, &metapb.DropKey{Hash: hash, Scope: scope}, true)
}

// PutBan adds a ban, or replaces the one with the same target. It needs no quorum.
func (s *Store) PutBan(ctx context.Context, b *ban.Ban) (existed bool, err error) {
	return s.revokeOne(ctx, &metapb.PutBan{Ban: state.BanToPB(b)}, false)
}

// revokeOne is proposeForOne for an operation that takes access away.
func (s *Store) revokeOne(ctx context.Context, operation proto.Message, assumed bool) (existed bool, err error) {
	res, err := s.proposeOp(ctx, newRevocation(operation))
	return err == nil && padAnswers(res.Existed, 1, assumed)[0], err
}

// newRevocation returns an op that takes access away. A node that serves clients must always be able to shut one out.
func newRevocation(operation proto.Message) *op {
	o := newOp(operation, Options{WithoutQuorum: true})
	o.ignoresLimit = true
	return o
}

// DropBan removes a ban, with expiredAt (Unix milliseconds) only if it has expired then. existed reports
// whether it has removed one.
func (s *Store) DropBan(ctx context.Context, t ban.Target, expiredAt int64) (existed bool, err error) {
	return s.proposeForOne(ctx, &metapb.DropBan{Target: state.BanTargetToPB(t), ExpiredAt: expiredAt}, true)
}

// proposeForOne proposes an operation on one item that needs a quorum, and reports whether the item existed.
// assumed is the answer if the command arrived within a snapshot.
func (s *Store) proposeForOne(ctx context.Context, operation proto.Message, assumed bool) (existed bool, err error) {
	res, err := s.propose(ctx, operation, Options{})
	return err == nil && padAnswers(res.Existed, 1, assumed)[0], err
}

// ChangeSettings sets and deletes cluster-wide settings in one step. It needs a quorum: otherwise
// the parts of a cluster could not agree on the later value.
func (s *Store) ChangeSettings(ctx context.Context, set map[string]string, drop []string) error {
	c := &metapb.ChangeSettings{Drop: drop}
	for _, key := range slices.Sorted(maps.Keys(set)) {
		c.Set = append(c.Set, &metapb.Setting{Key: key, Value: set[key]})
	}
	_, err := s.propose(ctx, c, Options{})
	return err
}
