// Command nodes is an example for the gRPC API. It lists the nodes of a cluster through the admin
// socket of a broker on this host.
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	mqadminv1 "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: nodes SOCKET")
		os.Exit(2)
	}
	if err := listNodes(os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func listNodes(socket string) error {
	// The socket needs no TLS, because the broker identifies the caller by its user ID.
	conn, err := grpc.NewClient("unix:"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	cluster, err := mqadminv1.NewClusterServiceClient(conn).ShowCluster(ctx, &mqadminv1.ShowClusterRequest{})
	if err != nil {
		return err
	}
	for _, m := range cluster.GetMembers() {
		fmt.Printf("%s running=%t\n", m.GetNode(), m.GetRunning())
	}
	return nil
}
