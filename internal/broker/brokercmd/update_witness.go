package brokercmd

import (
	"errors"
	"net"
	"os"

	"github.com/spf13/cobra"

	"github.com/mqadmin/mqadmin/internal/broker/rollout"
)

func (c *command) updateWitnessCommand() *cobra.Command {
	var accountDir string
	cmd := &cobra.Command{
		Use: "update-witness DATA-SET WITNESS-SET", Short: "Update the witness of a Helm release after its data nodes",
		Long: "Waits until all pods of the StatefulSet DATA-SET are updated and ready, and then replaces the pod of\n" +
			"WITNESS-SET if it is outdated. The command ends when the witness is updated and ready, and has no\n" +
			"time limit. The Helm chart runs it in a job, because it uses the Kubernetes API from within a pod.",
		Example: "  " + c.name + " update-witness mqadmin mqadmin-witness",
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) != 2 {
				return &usageError{errors.New("the names of two StatefulSets are required, for example: update-witness mqadmin mqadmin-witness")}
			}
			host, port := os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT")
			if host == "" || port == "" {
				return errors.New("KUBERNETES_SERVICE_HOST or KUBERNETES_SERVICE_PORT is not set; run this command in a pod")
			}
			client, err := rollout.NewClient(net.JoinHostPort(host, port), accountDir)
			if err != nil {
				return err
			}
			return rollout.UpdateWitness(cmd.Context(), client, args[0], args[1], cmd.OutOrStdout())
		},
	}
	cmd.Flags().StringVar(&accountDir, "account-dir", "/var/run/secrets/kubernetes.io/serviceaccount", "`directory` with the files of the service account")
	return cmd
}
