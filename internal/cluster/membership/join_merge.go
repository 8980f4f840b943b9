package membership

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
	"github.com/mqadmin/mqadmin/internal/cluster/ban"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
)

// This file merges the former metadata of a node that has joined into that of its cluster.

// FinishInterrupted completes a join during which the previous process has ended. It returns when the merge has succeeded or
// the node stops.
func (j *Joiner) FinishInterrupted() { j.finishJoin(false) }

// finishJoin repeats the merge of an interrupted join until it succeeds or the node stops. resume says that the node had
// stopped serving clients before the join.
func (j *Joiner) finishJoin(resume bool) {
	for attempt := 0; j.node.Meta.PendingMerge() != nil; attempt++ {
		err := j.mergeFormerState(j.node.Context())
		if err != nil && attempt == 0 && j.node.Context().Err() == nil {
			j.node.Log.Warn("could not finish an interrupted join; retrying", "error", err)
		}
		if err != nil && !cadence.Sleep(j.node.Context(), time.Second) {
			return
		}
	}
	if !resume {
		return
	}
	if err := j.status.resumeService(); err != nil {
		j.node.Log.Error("this node has joined the cluster, but could not resume serving clients", "error", err)
	}
}

// mergeFormerState adds the former sessions and retained messages of this node to the joined
// cluster. It also runs at a start, for a join whose process ended earlier.
func (j *Joiner) mergeFormerState(ctx context.Context) error {
	if _, err := j.node.Meta.NodeUp(ctx, j.node.Self, j.node.Meta.Incarnation()); err != nil {
		return fmt.Errorf("announcing this node: %w", err)
	}
	res, err := j.node.Meta.Merge(ctx)
	if err != nil {
		return err
	}
	j.cfg.Registry.OnMerged(res.Registered)
	j.node.Log.Info("joined the cluster", "members", memberNames(j.node.Meta.Members(), 0), "sessions_merged", len(res.Registered), "retained_merged", res.Retained, "sessions_lost", len(res.Superseded))
	return nil
}

// findDropped names the users, ACL rules, API keys, settings and bans of the former metadata that the present one
// does not have.
func findDropped(former, now *state.View) (out []string) {
	for _, k := range former.Keys() {
		if _, ok := now.Key(k.GetHash(), k.GetScope()); !ok {
			out = append(out, "API key "+apikey.Key{Hash: apikey.Hash(k.GetHash())}.ID()+" ("+k.GetScope()+")")
		}
	}
	settings := now.Settings()
	for key, value := range former.Settings() {
		if settings[key] != value {
			out = append(out, "setting "+key)
		}
	}
	for _, d := range former.Declarations() {
		if now.Declaration(d.Key) == nil {
			out = append(out, "declared group "+d.Key.String())
		}
	}
	bans := now.Bans()
	for _, n := range former.Bans() {
		if !slices.ContainsFunc(bans, func(o *ban.Ban) bool { return o.Target == n.Target }) {
			out = append(out, "ban of "+n.Target.String())
		}
	}
	if users, rules := former.Accounts().CountMissingIn(now.Accounts()); users+rules > 0 {
		out = append(out, fmt.Sprintf("MQTT users (%d) and ACL rules (%d)", users, rules))
	}
	slices.Sort(out)
	return out
}
