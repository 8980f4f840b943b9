package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/mqadmin/mqadmin/internal/mqtt/packet"
)

// PluginName selects Plugins among the scenarios.
const PluginName = "plugins"

// pluginCase is a plugin that decides about every message.
type pluginCase struct {
	name string
	// bound is the most that it may add to a message, of the broker's CPU.
	bound time.Duration
	// settings turn it on; endpoint is a URL that allows everything for an hour, script the
	// path of a Lua script that looks at topics.
	settings func(endpoint, script string) []string
}

// topicScript is a typical hook in Lua.
const topicScript = `num_states = 4
local function allow(pub) return pub.topic:sub(1, 1) ~= "$" end
hooks = {auth_on_publish = allow, auth_on_subscribe = function() return true end}
`

var pluginCases = []pluginCase{
	{"webhooks, answered by the cache", 5 * time.Microsecond, func(endpoint, _ string) []string {
		return []string{
			"plugins.vmq_acl = off", "plugins.vmq_webhooks = on",
			"vmq_webhooks.p.hook = auth_on_publish", "vmq_webhooks.p.endpoint = " + endpoint,
			"vmq_webhooks.s.hook = auth_on_subscribe", "vmq_webhooks.s.endpoint = " + endpoint,
		}
	}},
	{"a Lua script", 10 * time.Microsecond, func(_, script string) []string {
		return []string{"plugins.vmq_acl = off", "plugins.vmq_diversity = on", "vmq_diversity.topics.file = " + script}
	}},
}

// PluginRow is the cost that a plugin adds to a message.
type PluginRow struct {
	Name         string
	Added, Bound time.Duration
}

// Plugins measures messages through our broker, in turns with each plugin and without.
func Plugins(ctx context.Context, l *Launcher, rounds int, t Times, out io.Writer) ([]PluginRow, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Cache-Control", "max-age=3600")
		_, _ = io.WriteString(w, `{"result":"ok"}`)
	})}
	go func() { _ = server.Serve(listener) }()
	defer func() { _ = server.Close() }()
	script := filepath.Join(l.Dir, "topics.lua")
	if err := os.MkdirAll(l.Dir, 0o755); err != nil {
		return nil, err
	}
	if err := os.WriteFile(script, []byte(topicScript), 0o600); err != nil {
		return nil, err
	}
	var rows []PluginRow
	for _, c := range pluginCases {
		added, err := l.added(ctx, c.settings("http://"+listener.Addr().String(), script), rounds, t)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", c.name, err)
		}
		row := PluginRow{c.name, added, c.bound}
		fmt.Fprintf(out, "%-44s %s of CPU for each message, at most %s\n", row.Name, row.Added, row.Bound)
		rows = append(rows, row)
	}
	return rows, nil
}

// added returns the middle of the rounds' differences.
func (l *Launcher) added(ctx context.Context, settings []string, rounds int, t Times) (time.Duration, error) {
	with := *l
	with.Settings, with.Dir = settings, l.Dir+"/plugin"
	spec := Spec{
		Kind: Flow, Shape: Pair, QoS: 1, Publishers: 10, Subscribers: 10, Window: 100, Version: packet.V311,
		Warmup: t.Warmup, Measure: t.Measure, Patience: 5 * time.Second,
	}
	var differences []float64
	for range rounds {
		var cost [2]float64
		for i, launcher := range []*Launcher{l, &with} {
			server, err := launcher.Start(ctx, Ours)
			if err != nil {
				return 0, err
			}
			s := spec
			s.Address, s.PID = server.Address, server.PID()
			r, err := launcher.load(ctx, s)
			server.Stop()
			if err != nil {
				return 0, err
			}
			cost[i] = r.PerUnits() / 100_000
		}
		differences = append(differences, cost[1]-cost[0])
	}
	middle, _ := middleOf(differences)
	return time.Duration(middle * float64(time.Second)).Round(10 * time.Nanosecond), nil
}

// MarkdownPlugins writes the table for docs/guides/sizing.md#performance.
func MarkdownPlugins(b *strings.Builder, rows []PluginRow, bridge BridgeRow) {
	if len(rows) == 0 {
		return
	}
	b.WriteString("\n| plugin | CPU that it adds to a message | at most |\n|---|---|---|\n")
	for _, r := range rows {
		fmt.Fprintf(b, "| %s | %s | %s |\n", r.Name, r.Added, r.Bound)
	}
	fmt.Fprintf(b, "\nA message that crosses a bridge costs %s, %.2f × one for a durable subscriber of this broker (at most %.1f ×).\n",
		bridge.Crossed, bridge.Ratio, bridge.Bound)
}
