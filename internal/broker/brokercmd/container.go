package brokercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/broker/rollout"
)

const (
	// probeTimeout bounds one attempt, so that the next one resolves the name again.
	probeTimeout = 5 * time.Second
	probePause   = 500 * time.Millisecond
	// maxProbeBody is how much of a failed page is printed.
	maxProbeBody = 1000
)

func (c *command) probeCommand() *cobra.Command {
	var limit time.Duration
	cmd := &cobra.Command{
		Use: "probe URL...", Short: "Check health pages and ports from a container that has no curl",
		Long: "Requests each http:// URL until it answers with status 200, and connects to each tcp://host:port\n" +
			"until that succeeds. The command fails if a URL has not passed within --timeout.",
		Example: "  " + c.name + " probe http://mqtt1:8888/health tcp://mqtt1:1883",
		RunE: func(cmd *cobra.Command, args []string) error {
			targets, err := parseProbeTargets(args)
			if err != nil {
				return &usageError{err}
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), limit)
			defer cancel()
			for _, target := range targets {
				if err := awaitTarget(ctx, target); err != nil {
					return fmt.Errorf("%s has not passed within %v: %w", target.Redacted(), limit, err)
				}
				fmt.Fprintln(cmd.OutOrStdout(), target.Redacted(), "is OK")
			}
			return nil
		},
	}
	cmd.Flags().DurationVar(&limit, "timeout", time.Minute, "`time` limit for all URLs together")
	return cmd
}

func parseProbeTargets(args []string) (targets []*url.URL, err error) {
	if len(args) == 0 {
		return nil, errors.New("a URL is required, for example: probe http://mqtt1:8888/health")
	}
	for _, arg := range args {
		u, err := url.Parse(arg)
		if err != nil || u.Hostname() == "" || u.Scheme != "http" && (u.Scheme != "tcp" || u.Port() == "") {
			return nil, fmt.Errorf("%q is neither an http:// URL nor tcp://host:port", arg)
		}
		targets = append(targets, u)
	}
	return targets, nil
}

// awaitTarget returns the error of the last attempt that the time limit has not cut short.
func awaitTarget(ctx context.Context, target *url.URL) error {
	err := probeTarget(ctx, target)
	for err != nil && cadence.Pause(ctx, probePause) {
		if next := probeTarget(ctx, target); next == nil || ctx.Err() == nil {
			err = next
		}
	}
	return err
}

func probeTarget(ctx context.Context, target *url.URL) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if target.Scheme == "tcp" {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", target.Host)
		if err != nil {
			return err
		}
		return conn.Close()
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, target.String(), nil)
	if err != nil {
		return err
	}
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req) // uses no proxy, and follows no redirect
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusOK {
		return nil
	}
	body, _ := io.ReadAll(io.LimitReader(resp.Body, maxProbeBody)) // the status is the failure either way
	return fmt.Errorf("status %d: %q", resp.StatusCode, strings.TrimSpace(string(body)))
}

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
