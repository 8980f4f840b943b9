package admin

import (
	"context"
	"strconv"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/mqadmin/mqadmin/internal/admin/effect"
)

// This file keeps a call from doing more than its caller has announced to a person.

// ceilingKey is the metadata key of WithCeilings.
const ceilingKey = "mqadmin-at-most"

// AboveCeiling is the status of a call that is refused because of WithCeilings.
const AboveCeiling = codes.OutOfRange

// WithCeilings makes the unary calls of a context fail if they would change more than some numbers. Each ceiling has a key of
// effect.Report and a number, as in jobs_deleted=47.
func WithCeilings(ctx context.Context, ceilings ...string) context.Context {
	for _, c := range ceilings {
		ctx = metadata.AppendToOutgoingContext(ctx, ceilingKey, c)
	}
	return ctx
}

// checkCeilings makes a dry run of a request if its caller has set ceilings.
func checkCeilings(ctx context.Context, req proto.Message, serve grpc.UnaryHandler) error {
	ceilings := metadata.ValueFromIncomingContext(ctx, ceilingKey)
	if ceilings == nil {
		return nil
	}
	if effect.DryRunField(req.ProtoReflect().Descriptor()) == nil {
		return invalidArgument(ceilingKey, "this call has no dry run, so it cannot have a ceiling")
	}
	preview, err := serve(ctx, effect.SetDryRun(proto.Clone(req)))
	if err != nil {
		return err
	}
	report := effect.Read(preview)
	for _, c := range ceilings {
		key, text, _ := strings.Cut(c, "=")
		limit, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			return invalidArgument(ceilingKey, "a ceiling must have the form jobs_deleted=47")
		}
		if report.Counts[key] > limit {
			text := effect.Describe(report.Counts, true) + ", which is more than was announced"
			return status.Error(AboveCeiling, strings.Join(append([]string{text}, report.Warnings...), "; "))
		}
	}
	return nil
}
