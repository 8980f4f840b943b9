package provision

import (
	"cmp"
	"context"
	"encoding/hex"
	"maps"
	"slices"
	"strings"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/manifest"
	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
	"github.com/mqadmin/mqadmin/internal/cluster/ban"
	"github.com/mqadmin/mqadmin/internal/cluster/meta"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
)

// ExportManifest returns the manifest of the cluster. It omits when and by whom entries were created, so clusters
// with the same entries have the same manifest.
func (s *Service) ExportManifest(ctx context.Context, r *pb.ExportManifestRequest) (*pb.ExportManifestResponse, error) {
	v, hasQuorum, err := s.readView(ctx)
	if err != nil {
		return nil, err
	}
	if !hasQuorum && !hasAllCommitted(v) { // an outdated file would undo changes when it is applied
		return nil, meta.ErrNoQuorum
	}
	resp, err := ExportView(v, r)
	switch owners := v.ListOwners(); {
	case r.GetOwner() != "" && !slices.Contains(owners, r.GetOwner()):
		return nil, invalidArgument(blame("owner", "no entry has the owner %.100q; the owners are: %s", r.GetOwner(), cmp.Or(strings.Join(owners, ", "), "none")))
	case r.GetOwner() == "" && len(owners) > 0:
		resp.Warnings = append(resp.Warnings,
			"the file does not record the owners of its entries; to keep them, export each with --owner: "+strings.Join(owners, ", "))
	}
	return resp, err
}

// FindOwner returns the owner of an entry, or "".
func (s *Service) FindOwner(e state.Entry) string { return s.Meta.View().Owner(e) }

// selection is the entries of one owner. Without an owner, it is all entries.
type selection struct {
	*state.View

	owner string
}

func (s selection) has(e state.Entry) bool { return s.owner == "" || s.Owner(e) == s.owner }

// ExportView returns the manifest with the objects of a view.
func ExportView(view *state.View, r *pb.ExportManifestRequest) (*pb.ExportManifestResponse, error) {
	v := selection{view, r.GetOwner()}
	m := &manifest.Manifest{Owner: v.owner, Groups: exportGroups(v)}
	for u := range v.Accounts().Users("") {
		if !v.has(state.UserEntry(u.Name)) {
			continue
		}
		m.Users = append(m.Users, manifest.User{
			Name: u.Name, PasswordHash: u.Hash, ClientID: string(u.ClientID),
			MaxConnections: u.Quotas[account.Connections].String(),
			MaxSessions:    u.Quotas[account.Sessions].String(),
			MaxMessageRate: u.Quotas[account.MessageRate].String(),
		})
	}
	for r := range v.Accounts().Rules("") {
		if v.has(state.RuleEntry(r)) {
			m.Rules = append(m.Rules, manifest.Rule{User: r.User, AllClients: r.User == "", Topic: r.Topic, Access: r.Access.String()})
		}
	}
	for _, b := range activeBans(view, time.Now()) {
		if v.has(state.BanEntry(b.Target)) {
			m.Bans = append(m.Bans, exportBan(b))
		}
	}
	for _, k := range apiKeys(view) {
		if !v.has(state.KeyEntry(k.GetHash(), k.GetScope())) {
			continue
		}
		m.APIKeys = append(m.APIKeys, manifest.APIKey{
			SHA256: hex.EncodeToString(k.GetHash()), Name: k.GetName(), Scope: k.GetScope(), Role: k.GetRole(), ExpiresAt: fromMillis(k.GetExpires()),
			Groups: k.GetGroups(), Topics: k.GetTopics(),
		})
	}
	resp := &pb.ExportManifestResponse{SecretsOmitted: !r.GetIncludeSecrets() || r.GetOmitSecrets()}
	var inSettings, inSinks []string
	m.Settings, inSettings = exportSettings(v, resp.GetSecretsOmitted())
	m.Sinks, inSinks = exportSinks(v, resp.GetSecretsOmitted())
	switch secrets := strings.Join(slices.Concat(inSettings, inSinks), ", "); {
	case secrets == "":
	case resp.GetSecretsOmitted():
		resp.Warnings = []string{"the export omits these secrets, so a cluster that lacks them needs an export with --include-secrets: " + secrets}
	default:
		resp.Warnings = []string{"the export contains secrets in clear text: " + secrets}
	}
	text, err := m.Marshal()
	resp.Manifest = text
	return resp, err
}

// exportSettings treats every value as a secret that "diff" would not show in full. It also returns the keys of the secrets.
func exportSettings(v selection, omitSecrets bool) (list []manifest.Setting, secrets []string) {
	settings := v.Settings()
	maps.DeleteFunc(settings, func(key, _ string) bool { return !v.has(state.SettingEntry(key)) })
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		s := manifest.Setting{Key: key, Value: settings[key]}
		if s.Value != "" && describeSetting(key, s.Value) != s.Value {
			secrets = append(secrets, key)
			if omitSecrets {
				s = manifest.Setting{Key: key, Keep: true}
			}
		}
		list = append(list, s)
	}
	return list, secrets
}

func exportBan(b *ban.Ban) manifest.Ban {
	out := manifest.Ban{Mountpoint: b.Mountpoint, Reason: b.Reason, ExpiresAt: fromMillis(b.Expires)}
	switch b.Kind {
	case ban.ByClient:
		out.ClientID = b.Name
	case ban.ByUser:
		out.User = b.Name
	case ban.ByAddress:
		out.Address = b.Name
	}
	return out
}

// activeBans returns the bans that have not expired. The leader is about to delete the others.
func activeBans(v *state.View, now time.Time) []*ban.Ban {
	return slices.DeleteFunc(v.Bans(), func(b *ban.Ban) bool { return b.Expired(now.UnixMilli()) })
}

// apiKeys returns the API keys without the records of console logouts, which are stored like keys.
func apiKeys(v *state.View) []*state.Key {
	return slices.DeleteFunc(v.Keys(), func(k *state.Key) bool { return !slices.Contains(apikey.Scopes(), k.GetScope()) })
}

// fromMillis and toMillis convert expiry times, which the metadata stores as 0 for "never".
func fromMillis(ms int64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms)
}

func toMillis(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMilli()
}
