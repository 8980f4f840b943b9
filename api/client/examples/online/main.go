// Command online is an example of the admin API in Go. It prints the id and node of each connected client.
//
//	go run ./api/client/examples/online -socket /run/mqadmin/admin.sock
//	go run ./api/client/examples/online -context prod
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"time"

	"github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

func main() {
	socket := flag.String("socket", "", "path of the broker's admin socket")
	name := flag.String("context", "", "name of a context of mqadmin (default: the current one)")
	flag.Parse()
	if err := run(*socket, *name); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(socket, contextName string) (err error) {
	config := client.Config{Socket: socket}
	if socket == "" {
		if config, err = client.LoadContext(contextName); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	conn, err := client.Dial(ctx, config)
	if err != nil {
		return err
	}
	defer conn.Close()

	req := &pb.ShowSessionsRequest{
		Fields:  []string{"client_id", "node"},
		Filters: []*pb.Filter{{Field: "is_online", Operator: pb.Filter_OPERATOR_EQUAL, Value: "true"}},
		Limit:   1000,
	}
	for {
		if req.PageToken, err = printPage(ctx, pb.NewSessionServiceClient(conn), req); err != nil || req.GetPageToken() == "" {
			return err
		}
	}
}

// printPage prints one page of the list and returns the token of the next page, if there is one.
func printPage(ctx context.Context, sessions pb.SessionServiceClient, req *pb.ShowSessionsRequest) (string, error) {
	stream, err := sessions.ShowSessions(ctx, req)
	if err != nil {
		return "", err
	}
	for {
		resp, err := stream.Recv()
		if err != nil {
			return "", err
		}
		for _, row := range resp.GetRows() {
			fmt.Printf("%q %s\n", row.GetClientId(), row.GetNode())
		}
		if summary := resp.GetSummary(); summary != nil { // the last message of a page
			var missing error
			for _, f := range summary.GetFailures() {
				missing = errors.Join(missing, fmt.Errorf("the clients of %s are missing: %s", f.GetNode(), f.GetMessage()))
			}
			return summary.GetNextPageToken(), missing
		}
	}
}
