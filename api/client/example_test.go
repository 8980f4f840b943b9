package client_test

import (
	"context"
	"fmt"

	"github.com/mqadmin/mqadmin/api/client"
	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
)

func ExampleDial() {
	ctx := context.Background()
	conn, err := client.Dial(ctx, client.Config{
		Address:   "mqtt1.example.com:8443,mqtt2.example.com:8443",
		CACert:    "/etc/mq/ca.pem",
		TokenFile: "/etc/mq/token",
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer conn.Close()

	cluster, err := pb.NewClusterServiceClient(conn).ShowCluster(ctx, &pb.ShowClusterRequest{})
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, m := range cluster.GetMembers() {
		status, err := pb.NewNodeServiceClient(conn).GetNodeStatus(client.OnNode(ctx, m.GetNode()), &pb.GetNodeStatusRequest{})
		fmt.Println(m.GetNode(), status.GetNumOnline(), err)
	}
}
