package provision

import (
	"context"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/admin/impact"
	"github.com/mqadmin/mqadmin/internal/cluster/account"
	"github.com/mqadmin/mqadmin/internal/engine/hook"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/plugin/users"
)

// SetSessions makes the reports count the sessions that a change affects.
func (s *Service) SetSessions(sessions impact.Sessions) { s.sessions = sessions }

// withdrawal is a set of things that a change takes from a user.
type withdrawal byte

const (
	withdrawsRead withdrawal = 1 << iota
	withdrawsPassword
	withdrawsUser
)

// findWithdrawals returns the access that each user loses, and the rules after the plan. The empty name stands for all clients.
func (p *plan) findWithdrawals() (byUser map[string]withdrawal, after *account.Table) {
	byUser, after = map[string]withdrawal{}, p.view.Accounts().Clone()
	for _, encoded := range p.command.GetRules() {
		r := account.Rule{User: encoded.GetUser(), Topic: encoded.GetTopic(), Access: account.Access(encoded.GetAccess())}
		if former := after.SetRule(r); former&^r.Access&account.Read != 0 {
			byUser[r.User] |= withdrawsRead
		}
	}
	for _, u := range p.command.GetPutAccounts() {
		if after.Hash(u.GetName()) != "" {
			byUser[u.GetName()] |= withdrawsPassword
		}
	}
	for _, name := range p.command.GetDropAccounts() {
		byUser[name] |= withdrawsUser
	}
	return byUser, after
}

// reportAffected adds the sessions from which the plan takes something away to its report.
func (s *Service) reportAffected(ctx context.Context, p *plan) {
	byUser, after := p.findWithdrawals()
	if len(byUser) == 0 || s.sessions == nil {
		return
	}
	var search impact.Search
	for name, w := range byUser {
		search.BySubscription = search.BySubscription || w&(withdrawsRead|withdrawsUser) == withdrawsRead
		if len(byUser) == 1 && name != "" {
			search.Field, search.Value = "user", name
		}
	}
	couldRead, canRead := users.NewReadCheck(p.view.Accounts()), users.NewReadCheck(after)
	var all, suspended, orphaned, connected impact.Count
	isComplete := search.Run(ctx, s.sessions, func(row *pb.SessionRow) {
		c := &hook.Client{ID: message.SessionID{Mountpoint: row.GetMountpoint(), ClientID: row.GetClientId()}, Username: row.GetUser(), HasUsername: row.GetUser() != ""}
		if byUser[c.Username]&withdrawsUser != 0 {
			if all.Add(row); !row.GetCleanSession() {
				orphaned.Add(row)
			}
			return
		}
		if filter := row.GetTopic(); filter != "" && couldRead(c, filter) && !canRead(c, filter) {
			all.Add(row)
			suspended.Add(row)
		}
		if byUser[c.Username]&withdrawsPassword != 0 && row.GetIsOnline() {
			all.Add(row)
			connected.Add(row)
		}
	})
	r := p.report
	r.Warnings = suspended.AppendWarning(r.Warnings, "clients that lose the rule for a subscription",
		"unless another plugin allows the subscription, its messages are withheld or go to other members of its shared group; "+
			`to remove it, use "session reauthorize"`)
	r.Warnings = orphaned.AppendWarning(r.Warnings, "sessions of deleted users that keep collecting messages", `to end them, use "session delete user=NAME"`)
	r.Warnings = connected.AppendWarning(r.Warnings, "clients that stay connected with the old password", `to disconnect them, use "session disconnect user=NAME"`)
	if !isComplete {
		r.Warnings = append(r.Warnings, impact.IncompleteWarning)
	}
	if all.Clients > 0 || !isComplete {
		r.Affected = &pb.AffectedSessions{Clients: all.Clients, Messages: all.Messages, Incomplete: !isComplete}
	}
}
