package embedded

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mqadmin/mqadmin/api/embedded/internal/testenv"
	"github.com/mqadmin/mqadmin/internal/broker"
	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
)

// This file runs the node of New, which is a guest in its process.

// launchGuest starts the goroutine that runs the Brokers.
func (s *Server) launchGuest(settings []string) (err error) {
	dir, err := os.MkdirTemp("", "broker")
	if err != nil {
		return fmt.Errorf("creating the temporary directory of the node: %w", err)
	}
	defer func() {
		if err != nil {
			os.RemoveAll(dir)
		}
	}()
	cfg, err := s.readConfig(dir, settings)
	if err != nil {
		return err
	}
	s.subscriptions.isTemporary = cfg.String("data_dir") == filepath.Join(dir, "data")
	log, err := logging.New(logging.Options{Console: "off"})
	if err != nil {
		return err
	}
	log.Logger = s.Log
	o := broker.Options{Config: cfg, Logger: log, System: broker.GuestSystem(), Extension: extension{s}}
	s.applyTestEnv(o.System)
	if !s.node.markLaunched() {
		return ErrClosed
	}
	go func() { s.release(errors.Join(s.runBrokers(o), os.RemoveAll(dir))) }()
	return nil
}

// runBrokers returns when the node has stopped for good.
func (s *Server) runBrokers(o broker.Options) error {
	for s.node.wanted.Err() == nil {
		b, err := broker.New(o)
		if err == nil {
			err = b.Run(s.node.wanted, func(text string) { s.Log.Info(text, "admin_socket", o.Config.String("admin.socket")) })
		}
		if !errors.Is(err, broker.ErrReopen) {
			return err
		}
		s.Log.Warn("the broker is restarting", "reason", err)
	}
	return nil
}

// readConfig combines the defaults for a guest, mochi's options and the program's settings. Later lines take precedence.
func (s *Server) readConfig(dir string, settings []string) (*config.Config, error) {
	defaults := []string{
		"data_dir = '" + filepath.Join(dir, "data") + "'", "run_dir = '" + dir + "'", "log_dir = '" + dir + "'",
		"plugins.vmq_passwd = off", "plugins.vmq_acl = off",
		"topic_max_depth = 0", "max_client_id_size = 65535", "listener.max_connections = infinity", // as in mochi
	}
	for _, m := range mapOptions(s.Options) {
		defaults = append(defaults, m.setting+" = "+m.value)
	}
	cfg, err := parseSettings(defaults, settings)
	if err == nil && !hasOwnClusterPort(cfg) { // so that several programs can run on one machine
		cfg, err = parseSettings(append(defaults, "listener.vmq.clustering = 127.0.0.1:0", config.CookieKey+" = "+rand.Text()), settings)
	}
	if err != nil {
		return nil, err
	}
	for _, w := range cfg.Warnings() {
		s.Log.Warn(fmt.Sprint(w))
	}
	return cfg, broker.CheckStart(cfg)
}

// parseSettings reads the lines as a file, because a broker without a file would accept anonymous clients. It omits the
// defaults that other lines replace, about which the parser would warn.
func parseSettings(defaults, settings []string) (*config.Config, error) {
	lines := slices.Concat(defaults, strings.Split(strings.Join(settings, "\n"), "\n"))
	readKey := func(line string) string {
		key, _, _ := strings.Cut(line, "=")
		return strings.TrimSpace(key)
	}
	for i, line := range defaults {
		if slices.ContainsFunc(lines[i+1:], func(later string) bool { return readKey(later) == readKey(line) }) {
			lines[i] = ""
		}
	}
	return config.Parse("settings", []byte(strings.Join(lines, "\n")+"\n"), config.Options{})
}

func hasOwnClusterPort(cfg *config.Config) bool {
	return slices.ContainsFunc(cfg.Listeners(), func(l config.Listener) bool {
		return l.Cluster() && cfg.IsSet("listener."+l.Type+"."+l.Name)
	})
}

// applyTestEnv gives package embeddedtest control over the disk and the network.
func (s *Server) applyTestEnv(sys *broker.System) {
	for _, h := range s.hooks.GetAll() {
		if env, ok := h.(addedHook).Hook.(*testenv.Hook); ok {
			env.Prepare(sys, s.abortNode)
		}
	}
}

// abortNode ends the node like a crash. It does not wait.
func (s *Server) abortNode() {
	s.node.isAborted.Store(true)
	r := s.node.findRun()
	s.node.end()
	if r != nil {
		r.broker.Abort()
	} else {
		s.node.stop()
	}
}
