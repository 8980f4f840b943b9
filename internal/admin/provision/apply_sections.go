package provision

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/manifest"
	"github.com/mqadmin/mqadmin/internal/base/redact"
	"github.com/mqadmin/mqadmin/internal/cluster/apikey"
	"github.com/mqadmin/mqadmin/internal/cluster/ban"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/config"
)

// This file plans the sections bans, api_keys and settings of a manifest.

// The size limits of a ban in bytes, as in AddBan.
const (
	maxBanName   = 1 << 16
	maxBanReason = 1024
)

func (a *applier) planBans() error {
	if a.manifest.Bans == nil {
		return nil
	}
	a.report.Bans = &pb.ChangeCount{}
	active, byKey, keys := activeBans(a.view, a.now), map[string]*ban.Ban{}, listed{}
	for _, b := range active {
		byKey[b.Key()] = b
	}
	for _, e := range a.manifest.Bans {
		b, err := parseBan(e)
		if err != nil {
			return invalidFile(manifestFile, e.Line, err.Error())
		}
		if b.Expired(a.now.UnixMilli()) { // the leader would delete it, and the next apply would add it again
			a.report.Warnings = append(a.report.Warnings, fmt.Sprintf("the ban in line %d has expired and is ignored", e.Line))
			continue
		}
		if err := keys.add(b.Key(), e.Line); err != nil {
			return err
		}
		former, exists := byKey[b.Key()]
		if !exists {
			former = &ban.Ban{}
		}
		act := chooseAction(exists, former.Reason == b.Reason && former.Expires == b.Expires)
		if a.count(a.report.GetBans(), act) {
			b.Created, b.CreatedBy = a.now.UnixMilli(), a.caller
			a.command.PutBans = append(a.command.PutBans, state.BanToPB(b))
		}
		entry := listedEntry{state.BanEntry(b.Target), "ban", b.Target.String(), e.Line, a.report.GetBans()}
		if err := a.claim(entry, act, describeUpdate(act, describeBan(former), describeBan(b))); err != nil {
			return err
		}
	}
	for _, b := range active {
		if !keys.has(b.Key()) && a.pruneEntry(state.BanEntry(b.Target), "ban", b.Target.String(), describeBan(b)) {
			a.count(a.report.GetBans(), actionDelete)
			a.command.DropBans = append(a.command.DropBans, state.BanTargetToPB(b.Target))
		}
	}
	return a.service.checkLimit("max_bans", "bans", len(active), a.report.GetBans())
}

func parseBan(e manifest.Ban) (_ *ban.Ban, err error) {
	b, given := &ban.Ban{Reason: e.Reason, Expires: toMillis(e.ExpiresAt)}, 0
	for kind, name := range map[ban.Kind]string{ban.ByClient: e.ClientID, ban.ByUser: e.User, ban.ByAddress: e.Address} {
		if name != "" {
			given++
			b.Target = ban.Target{Kind: kind, Mountpoint: e.Mountpoint, Name: name}
		}
	}
	switch {
	case given != 1:
		return nil, errors.New("a ban needs exactly one of client_id, user and address")
	case len(b.Name)+len(b.Mountpoint) > maxBanName:
		return nil, fmt.Errorf("the client id or user name, together with the mountpoint, exceeds the limit of %d bytes", maxBanName)
	case len(b.Reason) > maxBanReason:
		return nil, fmt.Errorf("the reason exceeds the limit of %d bytes", maxBanReason)
	case b.Kind == ban.ByAddress && b.Mountpoint != "":
		return nil, errors.New("a mountpoint is not allowed when you ban an IP address")
	case b.Kind == ban.ByAddress:
		b.Name, err = ban.Range(b.Name)
	}
	return b, err
}

func describeBan(b *ban.Ban) string {
	if b.Reason == "" {
		return describeExpiry(b.Expires)
	}
	return describeExpiry(b.Expires) + ", reason " + strconv.Quote(b.Reason)
}

func describeExpiry(ms int64) string {
	if ms == 0 {
		return "no expiry"
	}
	return "until " + time.UnixMilli(ms).UTC().Format(time.RFC3339Nano)
}

func (a *applier) planAPIKeys() error {
	if a.manifest.APIKeys == nil {
		return nil
	}
	a.report.ApiKeys = &pb.ChangeCount{}
	keys := listed{}
	for _, e := range a.manifest.APIKeys {
		k, err := parseAPIKey(e)
		if err != nil {
			return invalidFile(manifestFile, e.Line, err.Error())
		}
		if err := keys.add(string(k.GetHash())+k.GetScope(), e.Line); err != nil {
			return err
		}
		former, exists := a.view.Key(k.GetHash(), k.GetScope())
		hasSameRights := former.GetRole() == k.GetRole() && slices.Equal(former.GetGroups(), k.GetGroups()) && slices.Equal(former.GetTopics(), k.GetTopics())
		act := chooseAction(exists, hasSameRights && former.GetExpires() == k.GetExpires() && former.GetName() == k.GetName())
		if a.count(a.report.GetApiKeys(), act) {
			if err := a.checkKeyExpiry(e.ExpiresAt); err != nil {
				return invalidFile(manifestFile, e.Line, err.Error())
			}
			k.Created, k.CreatedBy = a.now.UnixMilli(), a.caller
			a.command.PutKeys = append(a.command.PutKeys, k)
		}
		entry := listedEntry{state.KeyEntry(k.GetHash(), k.GetScope()), "api_key", nameAPIKey(k), e.Line, a.report.GetApiKeys()}
		if err := a.claim(entry, act, describeUpdate(act, describeAPIKey(former), describeAPIKey(k))); err != nil {
			return err
		}
	}
	stored := apiKeys(a.view)
	for _, k := range stored {
		if !keys.has(string(k.GetHash())+k.GetScope()) && a.pruneEntry(state.KeyEntry(k.GetHash(), k.GetScope()), "api_key", nameAPIKey(k), describeAPIKey(k)) {
			a.count(a.report.GetApiKeys(), actionDelete)
			a.command.DropKeys = append(a.command.DropKeys, &metapb.DropKey{Hash: k.GetHash(), Scope: k.GetScope()})
		}
	}
	return a.service.checkLimit("max_api_keys", "API keys", len(stored), a.report.GetApiKeys())
}

func parseAPIKey(e manifest.APIKey) (*state.Key, error) {
	hash, err := hex.DecodeString(e.SHA256)
	k := &state.Key{
		Hash: hash, Name: e.Name, Scope: strings.ToLower(cmp.Or(e.Scope, apikey.Management)), Role: strings.ToLower(e.Role), Expires: toMillis(e.ExpiresAt),
	}
	switch {
	case err != nil || len(hash) != sha256.Size:
		return nil, errors.New("sha256 must be the SHA-256 hash of the key, as 64 hexadecimal digits")
	case !slices.Contains(apikey.Scopes(), k.GetScope()):
		return nil, fmt.Errorf("scope must be one of %s", strings.Join(apikey.Scopes(), ", "))
	case k.GetScope() == apikey.Management && !slices.Contains(apikey.Roles(), k.GetRole()):
		return nil, fmt.Errorf("role must be one of %s", strings.Join(apikey.Roles(), ", "))
	case k.GetScope() != apikey.Management && k.GetRole() != "":
		return nil, fmt.Errorf("only a key with the scope %s can have a role", apikey.Management)
	}
	k.Groups, k.Topics, err = apikey.NormalizeLimits(k.GetRole(), e.Groups, e.Topics)
	return k, cmp.Or(err, apikey.CheckName(k.GetName()))
}

// checkKeyExpiry applies max_apikey_expiry_days to a new or changed key.
func (a *applier) checkKeyExpiry(expires time.Time) error {
	const setting = "max_apikey_expiry_days"
	c := a.service.Settings.Config()
	if c.String(setting) == "undefined" {
		return nil
	}
	if days := c.Int(setting); days > 0 && (expires.IsZero() || expires.After(a.now.AddDate(0, 0, days))) {
		return fmt.Errorf("the setting %s requires the key to expire within %d days; set expires_at accordingly", setting, days)
	}
	return nil
}

func nameAPIKey(k *state.Key) string {
	return apikey.Key{Hash: apikey.Hash(k.GetHash())}.ID() + " (" + k.GetScope() + ")"
}

func describeAPIKey(k *state.Key) string {
	text := describeExpiry(k.GetExpires())
	if len(k.GetTopics()) > 0 {
		text = "topics " + strings.Join(k.GetTopics(), " ") + ", " + text
	}
	if len(k.GetGroups()) > 0 {
		text = "groups " + strings.Join(k.GetGroups(), " ") + ", " + text
	}
	if k.GetRole() != "" {
		text = k.GetRole() + ", " + text
	}
	if k.GetName() != "" {
		text += ", name " + k.GetName()
	}
	return text
}

func (a *applier) planSettings() error {
	if a.manifest.Settings == nil {
		return nil
	}
	a.report.Settings, a.command.Settings = &pb.ChangeCount{}, &metapb.ChangeSettings{}
	stored, keys := a.view.Settings(), listed{}
	for _, e := range a.manifest.Settings {
		e.Value = spellSwitch(e)
		key, err := a.checkSetting(e, stored)
		if err != nil {
			return invalidFile(manifestFile, e.Line, err.Error())
		}
		if err := keys.add(key, e.Line); err != nil {
			return err
		}
		former, exists := stored[key]
		if e.Keep && !exists {
			a.report.Warnings = append(a.report.Warnings, fmt.Sprintf("the file omits the value of %s, and the cluster has none; set it with \"set --all\"", key))
			continue
		}
		if e.Keep {
			e.Value = former
		}
		if text := config.DescribeAmbiguity(key, e.Value); text != "" {
			a.report.Warnings = append(a.report.Warnings, text)
		}
		act := chooseAction(exists, former == e.Value)
		if a.count(a.report.GetSettings(), act) {
			a.command.Settings.Set = append(a.command.Settings.Set, &metapb.Setting{Key: key, Value: e.Value})
		}
		entry := listedEntry{state.SettingEntry(key), "setting", key, e.Line, a.report.GetSettings()}
		if err := a.claim(entry, act, describeUpdate(act, describeSetting(key, former), describeSetting(key, e.Value))); err != nil {
			return err
		}
	}
	for _, key := range slices.Sorted(maps.Keys(stored)) {
		if !keys.has(key) && a.pruneEntry(state.SettingEntry(key), "setting", key, describeSetting(key, stored[key])) {
			a.count(a.report.GetSettings(), actionDelete)
			a.command.Settings.Drop = append(a.command.Settings.Drop, key)
		}
	}
	return nil
}

// spellSwitch returns the value of a setting, with on or off in place of another YAML boolean. Tools such as Helm and Ansible
// rewrite these two words as true and false. Settings that take any text keep their value.
func spellSwitch(e manifest.Setting) string {
	isOn, isBool := e.Bool()
	key, err := config.CanonicalKey(e.Key)
	if !isBool || err != nil {
		return e.Value
	}
	word := "off"
	if isOn {
		word = "on"
	}
	s, _ := config.Lookup(key)
	if takesWord := s.Type == config.TypeFlag || slices.Contains(s.Words, word); takesWord && !slices.Contains(s.Words, e.Value) {
		return word
	}
	return e.Value
}

// checkSetting checks a setting as "mqadmin set" does, and returns its canonical key. It accepts what the cluster
// already has, because a newer node may have stored a setting that this one does not know.
func (a *applier) checkSetting(e manifest.Setting, stored map[string]string) (key string, err error) {
	if value, ok := stored[e.Key]; ok && (value == e.Value || e.Keep) {
		return e.Key, nil
	}
	if key, err = config.CanonicalKey(e.Key); err == nil && !e.Keep {
		_, _, err = a.service.Settings.Set([]config.Override{{Key: key, Value: e.Value, Everywhere: true}}, true)
	}
	return key, err
}

func describeSetting(key, value string) string {
	if s, ok := config.Lookup(key); !ok || s.Secret {
		return "***"
	}
	return redact.URL(value)
}
