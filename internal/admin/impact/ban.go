package impact

import (
	"context"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/cluster/ban"
)

// DescribeBan returns warnings about the sessions and connections that a ban leaves. It has none for the ban of an
// address, because an offline session has no address.
func DescribeBan(ctx context.Context, sessions Sessions, groups Groups, t ban.Target) []string {
	field, ok := map[ban.Kind]string{ban.ByClient: "client_id", ban.ByUser: "user"}[t.Kind]
	if !ok {
		return nil
	}
	var kept, elsewhere Count
	search := Search{Field: field, Value: t.Name}
	isComplete := search.Run(ctx, sessions, func(row *pb.SessionRow) {
		switch isBanned := row.GetMountpoint() == t.Mountpoint; {
		case isBanned && !row.GetCleanSession():
			kept.Add(row)
		case !isBanned && row.GetIsOnline():
			elsewhere.Add(row)
		}
	})
	warnings := kept.AppendWarning(nil, "sessions of banned clients that keep collecting messages", `to end them, use "session delete `+field+`=NAME"`)
	warnings = elsewhere.AppendWarning(warnings, "clients with this name that stay connected in other mountpoints", "to ban them, add a ban with mountpoint=")
	if !isComplete && len(warnings) > 0 {
		warnings = append(warnings, IncompleteWarning)
	}
	return append(warnings, groups.PreviewDisconnects(ctx, search, func(row *pb.SessionRow) bool { return row.GetMountpoint() == t.Mountpoint })...)
}
