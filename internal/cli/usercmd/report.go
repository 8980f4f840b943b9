package usercmd

import (
	"context"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/base/human"
	"github.com/mqadmin/mqadmin/internal/cli/command"
	"github.com/mqadmin/mqadmin/internal/cli/output"
)

// reporter is a response with a report of changes.
type reporter interface {
	proto.Message
	GetReport() *pb.ChangeReport
}

// change makes one call of the user service and prints its report.
func change[Req any, Resp reporter](
	ctx context.Context, f *command.Factory, call func(pb.UserServiceClient, context.Context, Req, ...grpc.CallOption) (Resp, error), req Req,
) error {
	resp, err := command.Ask(ctx, f, pb.NewUserServiceClient, call, req)
	if err != nil {
		return err
	}
	return printReport(f, resp.GetReport())
}

// passwordReporter is a response that may have a generated password.
type passwordReporter interface {
	reporter
	GetPassword() string
}

// generatePassword is change for a call that returns a password. The password is then the only output, so that a script can capture it.
func generatePassword[Req any, Resp passwordReporter](
	ctx context.Context, f *command.Factory, call func(pb.UserServiceClient, context.Context, Req, ...grpc.CallOption) (Resp, error), req Req,
) error {
	resp, err := command.Ask(ctx, f, pb.NewUserServiceClient, call, req)
	if err != nil {
		return err
	}
	if resp.GetReport().GetDryRun() {
		return printReport(f, resp.GetReport())
	}
	printWarnings(f, resp.GetReport())
	f.SetChanged(true)
	return f.Done(resp.GetPassword())
}

// kindCount is the count of one kind of entries, with its names for programs and for people.
type kindCount struct {
	kind, one, many string
	*pb.ChangeCount
}

func listCounts(r *pb.ChangeReport) (out []kindCount) {
	for _, c := range []kindCount{
		{"users", "user", "users", r.GetUsers()},
		{"rules", "rule", "rules", r.GetRules()},
		{"bans", "ban", "bans", r.GetBans()},
		{"api_keys", "API key", "API keys", r.GetApiKeys()},
		{"settings", "setting", "settings", r.GetSettings()},
		{"groups", "group", "groups", r.GetGroups()},
		{"sinks", "sink", "sinks", r.GetSinks()},
	} {
		if c.ChangeCount != nil {
			out = append(out, c)
		}
	}
	return out
}

func printWarnings(f *command.Factory, r *pb.ChangeReport) { f.NoteWarnings(r.GetWarnings()) }

// printReport prints a sentence for people, and a row for each kind of entries in the other formats.
func printReport(f *command.Factory, r *pb.ChangeReport) error {
	printWarnings(f, r)
	f.SetChanged(r.GetChanged())
	if f.OutputFormat() == output.Human {
		return f.Done(summarize(r))
	}
	t := f.Table("kind", "added", "updated", "deleted", "unchanged", "dry_run")
	for _, c := range listCounts(r) {
		if err := t.Row(c.kind, c.GetAdded(), c.GetUpdated(), c.GetDeleted(), c.GetUnchanged(), r.GetDryRun()); err != nil {
			return err
		}
	}
	return t.Close()
}

// summarize returns a sentence such as "Added 2 users, 1 rule; deleted 1 ban".
func summarize(r *pb.ChangeReport) string {
	var clauses []string
	for _, action := range []struct {
		past, infinitive string
		count            func(*pb.ChangeCount) uint32
	}{
		{"added", "add", (*pb.ChangeCount).GetAdded},
		{"updated", "update", (*pb.ChangeCount).GetUpdated},
		{"deleted", "delete", (*pb.ChangeCount).GetDeleted},
	} {
		var amounts []string
		for _, c := range listCounts(r) {
			if n := action.count(c.ChangeCount); n > 0 {
				amounts = append(amounts, human.CountAs(n, c.one, c.many))
			}
		}
		if n := r.GetJobsDeleted(); n > 0 && action.past == "deleted" {
			amounts = append(amounts, human.Count(n, "job"))
		}
		if n := r.GetDeadLettersDeleted(); n > 0 && action.past == "deleted" {
			amounts = append(amounts, human.Count(n, "dead letter"))
		}
		verb := action.past
		if r.GetDryRun() {
			verb = "would " + action.infinitive
		}
		if len(amounts) > 0 {
			clauses = append(clauses, verb+" "+strings.Join(amounts, ", "))
		}
	}
	text := strings.Join(clauses, "; ")
	switch {
	case text != "":
		return strings.ToUpper(text[:1]) + text[1:]
	case r.GetDryRun():
		return "Nothing would change"
	}
	return "Nothing changed"
}
