package provision

import (
	"cmp"
	"context"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/impact"
	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/plugin/users"
)

// SetSessions makes the reports count the sessions that a change affects.
func (s *Service) SetSessions(sessions impact.Sessions) { s.sessions = sessions }

// revocation is a set of things that a change takes from a user.
type revocation byte

const (
	revokesRead revocation = 1 << iota
	revokesPassword
	revokesUser
	revokesClientIDs
)

// findRevocations returns the access that each user loses, and the rules after the plan. The empty name stands for all clients.
func (p *plan) findRevocations() (byUser map[string]revocation, after *account.Table) {
	byUser, after = map[string]revocation{}, p.view.Accounts().Clone()
	for _, encoded := range p.command.GetRules() {
		r := account.Rule{User: encoded.GetUser(), Topic: encoded.GetTopic(), Access: account.Access(encoded.GetAccess())}
		if r.Access.RevokesRead(after.SetRule(r)) {
			byUser[r.User] |= revokesRead
		}
	}
	for _, u := range p.command.GetPutAccounts() {
		if former := after.Hash(u.GetName()); former != "" && former != u.GetHash() {
			byUser[u.GetName()] |= revokesPassword
		}
		if u.GetClientId() != "" {
			byUser[u.GetName()] |= revokesClientIDs
			after.SetUser(account.User{Name: u.GetName(), Hash: u.GetHash(), ClientID: account.IDPattern(u.GetClientId())})
		}
	}
	for _, name := range p.command.GetDropAccounts() {
		byUser[name] |= revokesUser
	}
	return byUser, after
}

// reportAffected adds the sessions from which the plan takes something away to its report.
func (s *Service) reportAffected(ctx context.Context, p *plan) {
	byUser, after := p.findRevocations()
	if len(byUser) == 0 || s.sessions == nil {
		return
	}
	var search impact.Search
	for name, w := range byUser {
		search.BySubscription = search.BySubscription || w&(revokesRead|revokesUser) == revokesRead
		if len(byUser) == 1 && name != "" {
			search.Field, search.Value = "user", name
		}
	}
	isRevoked := users.NewRevocationCheck(p.view.Accounts(), after)
	var all, suspended, orphaned, connected, excluded impact.Count
	isComplete := search.Run(ctx, s.sessions, func(row *pb.SessionRow) {
		c := &hook.Client{
			ID:       message.SessionID{Mountpoint: row.GetMountpoint(), ClientID: row.GetClientId()},
			Username: row.GetUser(), HasUsername: row.GetUser() != "",
		}
		if byUser[c.Username]&revokesUser != 0 {
			if all.Add(row); !row.GetCleanSession() {
				orphaned.Add(row)
			}
			return
		}
		if filter := row.GetTopic(); filter != "" && isRevoked(c, filter) {
			all.Add(row)
			suspended.Add(row)
		}
		if byUser[c.Username]&revokesClientIDs != 0 && !after.ClientID(c.Username).Matches(c.ID.ClientID) {
			all.Add(row)
			excluded.Add(row)
		}
		if byUser[c.Username]&revokesPassword != 0 && row.GetIsOnline() {
			all.Add(row)
			connected.Add(row)
		}
	})
	r := p.report
	effect := "unless another plugin allows the subscription, its messages are withheld or go to other members of its shared group; "
	if after.HasDenyRules() {
		effect += "other messages that a deny rule forbids are discarded; "
	}
	r.Warnings = suspended.AppendWarning(r.Warnings, "clients that lose the rule for a subscription", effect+`to remove it, use "session reauthorize"`)
	r.Warnings = orphaned.AppendWarning(r.Warnings, "sessions of deleted users that keep collecting messages", `to end them, use "session delete user=NAME"`)
	r.Warnings = connected.AppendWarning(r.Warnings, "clients that stay connected with the old password", `to disconnect them, use "session disconnect user=NAME"`)
	r.Warnings = excluded.AppendWarning(r.Warnings, "sessions with a client id that their user may no longer use",
		`connected clients stay connected, but cannot reconnect; to delete a session with its messages, use "session disconnect client-id=ID --cleanup"`)
	if len(p.command.GetDropAccounts()) > 0 && s.groups != nil {
		isDeleted := func(row *pb.SessionRow) bool { return byUser[row.GetUser()]&revokesUser != 0 }
		r.Warnings = append(r.Warnings, s.groups.PreviewDisconnects(ctx, search, isDeleted)...)
	}
	if !isComplete {
		r.Warnings = append(r.Warnings, impact.IncompleteWarning)
	}
	if all.Clients > 0 || !isComplete {
		r.Affected = &pb.AffectedSessions{Clients: all.Clients, Messages: all.Messages, Incomplete: !isComplete}
	}
}

// SetGroups makes the reports count the jobs that a manifest deletes.
func (s *Service) SetGroups(groups impact.Groups) { s.groups = groups }

// reportLostJobs adds the jobs that the plan deletes to its report.
func (a *applier) reportLostJobs(ctx context.Context) {
	p, r := a.plan, a.report
	if a.groups == nil {
		return
	}
	add := func(loss impact.JobLoss) {
		r.JobsDeleted += uint64(loss.Jobs)
		r.DeadLettersDeleted += uint64(loss.DeadLetters)
		r.Warnings = append(r.Warnings, loss.Warnings...)
	}
	for _, g := range p.command.GetDropGroups() {
		add(a.groups.PreviewDeletion(ctx, state.DeclarationFromPB(g)))
	}
	if r.GetJobsDeleted() > 0 && r.GetDryRun() {
		r.Warnings = append(r.Warnings, `to keep the jobs, apply the file without --yes, and move them to another group with "group move"`)
	}
	for _, g := range p.command.GetPutGroups() {
		d := state.DeclarationFromPB(g)
		former := cmp.Or(a.predecessors[d.Key], p.view.Declaration(d.Key))
		if former != nil {
			d.Key = former.Key // the jobs are still there
		}
		add(a.groups.PreviewChange(ctx, former, d))
	}
}
