package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/impact"
	"github.com/mqadmin/mqadmin/internal/admin/manifest"
	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/group/groupinfo"
	"github.com/mqadmin/mqadmin/internal/plugin/authfile"
)

const manifestFile = "file"

// ApplyManifest makes the cluster match a manifest. caller is recorded as the creator of new bans and API keys.
func (s *Service) ApplyManifest(ctx context.Context, r *pb.ApplyManifestRequest, caller string) (*pb.ApplyManifestResponse, error) {
	m, err := manifest.Parse(r.GetManifest())
	if e, ok := errors.AsType[*manifest.Error](err); ok {
		return nil, invalidFile(manifestFile, e.Line, e.Message)
	} else if err != nil {
		return nil, err
	}
	var resp *pb.ApplyManifestResponse
	report, err := s.change(ctx, r.GetDryRun(), func(p *plan) error {
		resp = &pb.ApplyManifestResponse{}
		a := &applier{
			plan: p, service: s, manifest: m, caller: caller, now: time.Now(), response: resp,
			prune: r.GetPrune(), discardsJobs: r.GetDiscardJobs(), takesOver: r.GetTakeOver(),
		}
		planDeclarations := func() error { return a.planDeclarations(ctx) }
		for _, step := range []func() error{a.checkOwnerLevel, a.planUsers, a.planRules, a.planBans, a.planAPIKeys, planDeclarations, a.planSettings} {
			if err := step(); err != nil {
				return err
			}
		}
		p.report.Warnings = append(p.report.Warnings, s.findWarnings(len(m.Users) > 0, len(m.Rules) > 0)...)
		p.report.Warnings = append(p.report.Warnings, p.findConflicts(listManifestRules(m))...)
		return nil
	})
	if err != nil {
		return nil, err
	}
	if !r.GetDryRun() && m.Settings != nil {
		s.Node.ApplySettings()
	}
	report.Warnings = append(report.Warnings, findManifestMistakes(m)...)
	resp.Report = report
	return resp, nil
}

// applier plans the changes for one manifest. Each of its plan methods checks one section and compares it with the
// metadata.
type applier struct {
	*plan
	service  *Service
	manifest *manifest.Manifest
	prune    bool
	caller   string
	now      time.Time
	response *pb.ApplyManifestResponse
	// discardsJobs makes prune delete groups and sinks instead of retiring them.
	discardsJobs bool
	// takesOver lets the manifest claim the entries of other owners.
	takesOver bool
	// predecessors has the declarations whose topic changes, by their new keys.
	predecessors map[groupinfo.Key]*groupinfo.Declaration
	// retiredFor has the retired declarations by their successors. It is nil until listLineage needs it.
	retiredFor map[groupinfo.Key][]*groupinfo.Declaration
	// groups is nil if the service has none.
	groups impact.Groups
	// listedGroups is nil until listsGroup needs it.
	listedGroups map[groupinfo.Key]bool
}

// maxListedDeletions keeps the response to a change small enough to arrive.
const maxListedDeletions = 1000

// list adds a difference to the response. Outside a dry run, that has only deletions.
func (a *applier) list(act action, kind, name, detail string) {
	if act != actionNone && a.report.GetDryRun() || act == actionDelete && len(a.response.GetDifferences()) < maxListedDeletions {
		a.response.Differences = append(a.response.Differences, &pb.Difference{Action: string(act), Kind: kind, Name: name, Detail: detail})
	}
}

// pruneEntry is called for an entry that the manifest does not list, and reports whether to delete it.
func (a *applier) pruneEntry(e state.Entry, kind, name, detail string) bool {
	if !a.owns(e) {
		return false
	}
	if a.prune {
		a.list(actionDelete, kind, name, detail)
	} else {
		a.response.Unlisted++
	}
	return a.prune
}

// describeUpdate returns the detail of a difference.
func describeUpdate(act action, former, requested string) string {
	if act == actionUpdate {
		return former + " -> " + requested
	}
	return requested
}

// listed has the line of each entry of a section, by its key.
type listed map[string]int

// add returns an error if the section already has an entry with this key.
func (l listed) add(key string, line int) error {
	if first, ok := l[key]; ok {
		return invalidFile(manifestFile, line, "this entry repeats the one in line "+strconv.Itoa(first))
	}
	l[key] = line
	return nil
}

func (l listed) has(key string) bool { return l[key] > 0 }

func (a *applier) planUsers() error {
	if a.manifest.Users == nil {
		return nil
	}
	a.report.Users = &pb.ChangeCount{}
	names := make(listed, len(a.manifest.Users))
	for _, u := range a.manifest.Users {
		if err := checkUser(u); err != nil {
			return invalidFile(manifestFile, u.Line, err.Error())
		}
		if err := names.add(u.Name, u.Line); err != nil {
			return err
		}
		requested := account.User{Name: u.Name, Hash: u.PasswordHash, ClientID: account.NewIDPattern(u.ClientID)}
		texts := quotaTexts{u.MaxConnections, u.MaxSessions, u.MaxMessageRate}
		if err := texts.parseInto(&requested.Quotas); err != nil {
			return invalidFile(manifestFile, u.Line, err.Error())
		}
		act := a.putUser(requested)
		entry := listedEntry{state.UserEntry(u.Name), "user", u.Name, u.Line, a.report.GetUsers()}
		if err := a.claim(entry, act, describeUser(act, a.view.Accounts().User(u.Name), requested)); err != nil {
			return err
		}
	}
	for u := range a.view.Accounts().Users("") {
		if !names.has(u.Name) && a.pruneEntry(state.UserEntry(u.Name), "user", u.Name, "") {
			a.deleteUser(u.Name)
		}
	}
	return nil
}

// describeUser returns the detail of a difference.
func describeUser(act action, former, requested account.User) string {
	var parts []string
	if act == actionUpdate && former.Hash != requested.Hash {
		parts = append(parts, "password hash")
	}
	if former.ClientID != requested.ClientID {
		parts = append(parts, "client id "+describeUpdate(act, string(cmp.Or(former.ClientID, "*")), string(cmp.Or(requested.ClientID, "*"))))
	}
	parts = append(parts, describeQuotas(act, former.Quotas, requested.Quotas)...)
	return strings.Join(parts, ", ")
}

func checkUser(u manifest.User) error {
	if err := cmp.Or(checkName(u.Name), checkIDPattern(u.ClientID)); err != nil {
		return err
	}
	if u.PasswordHash == "" {
		return fmt.Errorf("user %q has no password_hash", u.Name)
	}
	if _, err := authfile.ParsePassword(u.PasswordHash); err != nil {
		return fmt.Errorf("invalid password_hash of user %q: %w", u.Name, err)
	}
	return nil
}

func (a *applier) planRules() error {
	if a.manifest.Rules == nil {
		a.deleteRulesOfDeletedUsers()
		return nil
	}
	a.report.Rules = &pb.ChangeCount{}
	t, keys := a.view.Accounts(), make(listed, len(a.manifest.Rules))
	for _, e := range a.manifest.Rules {
		r, err := parseRule(e.User, e.AllClients, e.Topic, e.Access)
		if err != nil {
			return invalidFile(manifestFile, e.Line, err.Error())
		}
		if err := keys.add(r.Key(), e.Line); err != nil {
			return err
		}
		act := a.putRule(r)
		entry := listedEntry{state.RuleEntry(r), "rule", nameRule(r), e.Line, a.report.GetRules()}
		if err := a.claim(entry, act, describeUpdate(act, t.Access(r.User, r.Topic).String(), r.Access.String())); err != nil {
			return err
		}
	}
	for r := range t.Rules("") {
		if !keys.has(r.Key()) && a.pruneEntry(state.RuleEntry(r), "rule", nameRule(r), r.Access.String()) {
			a.deleteRule(r)
		}
	}
	return nil
}

// deleteRulesOfDeletedUsers deletes the ACL rules of each deleted user, so that a later user of the same name inherits no rules.
// The rules of other owners stay, as they would for a user that another plugin authenticates.
func (a *applier) deleteRulesOfDeletedUsers() {
	for _, name := range a.command.GetDropAccounts() {
		for _, r := range a.view.Accounts().RulesOf(name) {
			if !a.owns(state.RuleEntry(r)) {
				continue
			}
			if a.report.GetRules() == nil {
				a.report.Rules = &pb.ChangeCount{}
			}
			a.list(actionDelete, "rule", nameRule(r), r.Access.String())
			a.deleteRule(r)
		}
	}
}

func nameRule(r account.Rule) string {
	if r.User == "" {
		return r.Topic + " for all clients"
	}
	return r.Topic + " for user " + r.User
}

// The code below keeps a manifest away from the entries of other owners.

// checkOwnerLevel makes the manifest take its turn, so that it neither prunes nor claims an entry whose owner is changing.
func (a *applier) checkOwnerLevel() error {
	if a.view.Level() >= state.LevelV10 {
		a.command.IfManifests = new(a.view.CountManifests())
	} else if a.manifest.Owner != "" {
		return fmt.Errorf("the file names an owner: %w, and run mqadmin cluster finalize", state.ErrOldMember)
	}
	return nil
}

// owns reports whether the manifest may prune an entry.
func (a *applier) owns(e state.Entry) bool { return a.view.Owner(e) == a.manifest.Owner }

// claim gives a listed entry to the owner of the manifest, and lists its difference. act is what the plan does to its values.
func (a *applier) claim(e listedEntry, act action, detail string) error {
	former := a.view.Owner(e.Entry)
	isLeftAlone := a.manifest.Owner == "" && act == actionNone && !a.takesOver // as in an export of the whole cluster
	if a.owns(e.Entry) || isLeftAlone {
		a.list(act, e.kind, e.name, detail)
		return nil
	}
	if former != "" && !a.takesOver {
		return invalidFile(manifestFile, e.line,
			fmt.Sprintf("the %s %.200q belongs to the owner %s; remove it from this file, or add --take-over", e.kind, e.name, former))
	}
	a.command.PutOwners = append(a.command.PutOwners, &metapb.Ownership{Entry: []byte(e.Entry), Owner: a.manifest.Owner})
	switch change := "owner " + cmp.Or(former, "none") + " -> " + cmp.Or(a.manifest.Owner, "none"); act {
	case actionNone:
		e.count.Unchanged--
		act, detail = actionUpdate, change
		a.count(e.count, act)
	case actionUpdate:
		detail += "; " + change
	case actionAdd, actionDelete:
	}
	a.list(act, e.kind, e.name, detail)
	return nil
}

// listedEntry is an entry of the manifest.
type listedEntry struct {
	state.Entry

	kind, name string
	line       int
	count      *pb.ChangeCount // that of its section
}
