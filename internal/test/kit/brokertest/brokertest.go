// Package brokertest starts a whole broker inside the process of a test, on real sockets and disks.
// Package clustertest starts brokers as processes, and package simulation runs them in virtual time.
package brokertest

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/mqadmin/mqadmin/internal/broker"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/test/kit/brokertest/runner"
)

// Running is a broker that has begun to serve.
type Running = runner.Running

// Source returns the configuration of a broker, at its start and for each reload.
// The configuration also decides where the broker logs.
type Source func() (*config.Config, error)

// File reads the configuration from a file. The settings in flags take precedence.
func File(path string, flags map[string]string) Source {
	return func() (*config.Config, error) { return config.Load(path, config.Options{Flags: flags}) }
}

// Lines takes the configuration from lines such as "allow_anonymous = on".
func Lines(lines ...string) Source {
	return func() (*config.Config, error) {
		return config.Parse("test.conf", []byte(strings.Join(lines, "\n")+"\n"), config.Options{})
	}
}

// Start runs a broker until the end of the test, and returns when it serves. An error of the broker fails the test.
func Start(t testing.TB, source Source) *Running {
	t.Helper()
	return StartAtLevel(t, source, 0)
}

// StartAtLevel is Start with broker.Options.FirstLevel, for a broker that begins like one that was upgraded.
func StartAtLevel(t testing.TB, source Source, level uint32) *Running {
	t.Helper()
	return runner.Start(t, configuredBroker{read: source, firstLevel: level})
}

// StartBroker is Start for a test that calls methods of the broker.
func StartBroker(t testing.TB, source Source) (b *broker.Broker) {
	t.Helper()
	runner.Start(t, configuredBroker{read: source, opened: &b})
	return b
}

// Launch is Start for a broker that several tests share. The caller must stop it.
func Launch(source Source) (*Running, error) {
	return runner.Launch(configuredBroker{read: source})
}

// configuredBroker is a broker whose Run also opens and closes its log.
type configuredBroker struct {
	read       Source
	firstLevel uint32
	opened     **broker.Broker // nil unless the test needs it
}

func (c configuredBroker) Run(ctx context.Context, onServing func(string)) error {
	cfg, err := c.read()
	if err != nil {
		return err
	}
	logs, err := cfg.Logging()
	if err != nil {
		return err
	}
	log, err := logging.New(logs)
	if err != nil {
		return err
	}
	b, err := broker.New(broker.Options{Config: cfg, Logger: log, Reread: c.read, FirstLevel: c.firstLevel})
	if c.opened != nil {
		*c.opened = b
	}
	if err == nil {
		err = b.Run(ctx, onServing)
	}
	return errors.Join(err, log.Close())
}
