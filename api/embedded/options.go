package embedded

import (
	"fmt"
	"strconv"
	"strings"

	mqtt "github.com/mochi-mqtt/server/v2"
)

// checkCapabilities returns an error that names each option which this broker cannot honor.
func checkCapabilities(c *mqtt.Capabilities) error {
	var names []string
	for _, o := range []struct {
		name      string
		isRefused bool
	}{
		{"MaximumQos", c.MaximumQos != 2},
		{"RetainAvailable", c.RetainAvailable == 0},
		{"WildcardSubAvailable", c.WildcardSubAvailable == 0},
		{"SharedSubAvailable", c.SharedSubAvailable == 0},
		{"SubIDAvailable", c.SubIDAvailable == 0},
		{"MaximumSessionExpiryInterval", c.MaximumSessionExpiryInterval == 0},
		{"ReceiveMaximum", c.ReceiveMaximum == 0},
	} {
		if o.isRefused {
			names = append(names, "Capabilities."+o.name)
		}
	}
	if names == nil {
		return nil
	}
	return fmt.Errorf("this broker does not support the value of %s; keep the value from mqtt.NewDefaultServerCapabilities", strings.Join(names, ", "))
}

// mappedOption is an option of mochi as a setting of this broker.
type mappedOption struct{ option, setting, value string }

// mapOptions returns the settings for the options that differ from mochi's defaults. Those defaults would drop acknowledged
// messages, so they do not replace the defaults of this broker.
func mapOptions(o *mqtt.Options) (list []mappedOption) {
	c, usual := o.Capabilities, mqtt.NewDefaultServerCapabilities()
	add := func(option, setting string, value, usual int64, unit string) {
		if value != usual {
			list = append(list, mappedOption{option, setting, strconv.FormatInt(value, 10) + unit})
		}
	}
	add("Capabilities.MaximumPacketSize", "max_message_size", int64(c.MaximumPacketSize), int64(usual.MaximumPacketSize), "")
	add("Capabilities.ReceiveMaximum", "receive_max_broker", int64(c.ReceiveMaximum), int64(usual.ReceiveMaximum), "")
	add("Capabilities.TopicAliasMaximum", "topic_alias_max_client", int64(c.TopicAliasMaximum), int64(usual.TopicAliasMaximum), "")
	add("Capabilities.MaximumSessionExpiryInterval", "max_session_expiry", int64(c.MaximumSessionExpiryInterval), int64(usual.MaximumSessionExpiryInterval), "s")
	add("Capabilities.MaximumClientWritesPending", "max_online_messages", int64(c.MaximumClientWritesPending), int64(usual.MaximumClientWritesPending), "")
	if c.MaximumInflight != 0 { // 0 selects mochi's default
		add("Capabilities.MaximumInflight", "receive_max_client", int64(c.MaximumInflight), int64(usual.MaximumInflight), "")
	}
	add("SysTopicResendInterval", "systree_interval", o.SysTopicResendInterval, 0, "s")
	return list
}

// readMaxExpiry returns the longest life of a message in seconds, or 0 without a limit. mochi's default of a day is no limit here.
func readMaxExpiry(c *mqtt.Capabilities) uint32 {
	seconds := c.MaximumMessageExpiryInterval
	if seconds <= 0 || seconds >= 1<<32 || seconds == mqtt.NewDefaultServerCapabilities().MaximumMessageExpiryInterval {
		return 0
	}
	return uint32(seconds)
}
