package broker

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/mqadmin/mqadmin/internal/config"
	"github.com/mqadmin/mqadmin/internal/engine/listener"
	"github.com/mqadmin/mqadmin/internal/observe/logging"
	"github.com/mqadmin/mqadmin/internal/plugin"
)

// CheckConfig refuses every configuration with which New or Run would fail for any user, whatever
// else runs on the machine; CheckMachine has the rest. It opens no socket and writes nothing.
func CheckConfig(cfg *config.Config) error { return checkSettings(cfg, checkPaths(cfg)) }

// CheckStart is CheckConfig for a start. An unusable path is an ordinary failure there, not a fault of the
// configuration: the file system may change, so a service manager should try again.
func CheckStart(cfg *config.Config) error {
	if err := checkSettings(cfg, nil); err != nil {
		return err
	}
	return checkPaths(cfg)
}

// checkSettings returns the faults of the settings, together with pathErr.
func checkSettings(cfg *config.Config, pathErr error) error {
	errs := []error{checkClusterPorts(cfg), syslogDial(cfg, &logging.Syslog{}), checkPluginSettings(cfg), pathErr}
	if set := cfg.String("cluster.announced_address"); set != "" {
		errs = append(errs, checkAnnounced(set))
	}
	for _, l := range cfg.Listeners() {
		switch {
		case l.MQTT() && cfg.IsWitness(): // it is not opened
		case !l.Cluster():
			c := listenerConfig(cfg, l)
			errs = append(errs, c.Check(os.ReadFile), checkChains(c))
		case l.TLS != nil:
			_, err := listener.OpenSecrets("listener."+l.Type+"."+l.Name, peerFiles(l), os.ReadFile)
			errs = append(errs, err)
		}
	}
	if cfg.Address("admin.listener").Address != "" {
		_, err := listener.OpenSecrets("admin", adminFiles(cfg), os.ReadFile)
		errs = append(errs, err)
	}
	if err := errors.Join(errs...); err != nil {
		return config.MarkInvalid(err)
	}
	return nil
}

// checkClusterPorts refuses a cluster port that other machines reach and nothing
// protects.
func checkClusterPorts(cfg *config.Config) error {
	secured := cfg.String("distributed_cookie") != ""
	for _, l := range cfg.Listeners() {
		secured = secured || l.Cluster() && l.TLS != nil
		if l.Cluster() && !l.Loopback() && !secured {
			return fmt.Errorf("listener.%s.%s = %s is reachable from other machines but not protected: "+
				"set distributed_cookie to the same secret on every node (in a container: DOCKER_VERNEMQ_DISTRIBUTED_COOKIE), or configure certificates "+
				"for listener.vmqs", l.Type, l.Name, l.Address)
		}
	}
	return nil
}

// enabledKinds returns the plugins that a broker with these settings opens.
func enabledKinds(cfg *config.Config) []plugin.Kind {
	return slices.DeleteFunc(pluginKinds(pluginDeps{}), func(k plugin.Kind) bool {
		return cfg.LocalOnly() || !cfg.Flag("plugins."+k.Name) || !canRunPlugin(cfg, k.Name)
	})
}

// checkPluginSettings returns the errors with which plugins cannot be opened.
func checkPluginSettings(cfg *config.Config) error {
	var errs []error
	for _, k := range enabledKinds(cfg) {
		if k.CheckSettings == nil {
			continue
		}
		if err := k.CheckSettings(cfg); err != nil {
			errs = append(errs, fmt.Errorf("plugin %s: %w", k.Name, err))
		}
	}
	return errors.Join(errs...)
}

// checkChains refuses a listener that asks a plugin without hooks about its clients.
func checkChains(c listener.Config) error {
	for _, name := range slices.Concat(c.AuthPlugins, c.AuthzPlugins) {
		if k, ok := findKind(pluginKinds(pluginDeps{}), name); ok && k.Hooks == nil {
			return fmt.Errorf("%s: the plugin %s does not authenticate or authorize clients; remove it from auth_plugins and authz_plugins", c.Key, name)
		}
	}
	return nil
}

// CheckPlugins returns the errors in the files of plugins. The broker starts nevertheless, and
// reads the files again when they change.
func CheckPlugins(cfg *config.Config) []error {
	var errs []error
	for _, k := range enabledKinds(cfg) {
		if k.CheckFiles == nil {
			continue
		}
		if err := k.CheckFiles(cfg); err != nil {
			errs = append(errs, err)
		}
	}
	return errs
}

// ListPluginWarnings describes the valid entries in the files of plugins that may not have the intended effect.
func ListPluginWarnings(cfg *config.Config) (warnings []string) {
	for _, k := range enabledKinds(cfg) {
		if k.ListWarnings == nil {
			continue
		}
		for _, text := range k.ListWarnings(cfg) {
			warnings = append(warnings, k.Name+": "+text)
		}
	}
	return warnings
}
