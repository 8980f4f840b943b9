package embedded

import (
	"runtime"
	"sync/atomic"
	"time"

	"github.com/mochi-mqtt/server/v2/system"

	"github.com/mqadmin/mqadmin/internal/base/cadence"
	"github.com/mqadmin/mqadmin/internal/base/version"
)

// This file fills Server.Info from the metrics of the node.

func newInfo() *system.Info {
	return &system.Info{Version: version.String(), Started: time.Now().Unix()}
}

func (s *Server) isFull() bool {
	return atomic.LoadInt64(&s.Info.ClientsConnected) >= s.Options.Capabilities.MaximumClients
}

// admitClient counts a client, unless the node has reached Capabilities.MaximumClients.
func (s *Server) admitClient() bool {
	count := atomic.AddInt64(&s.Info.ClientsConnected, 1)
	if count > s.Options.Capabilities.MaximumClients {
		s.releaseClient()
		return false
	}
	for {
		peak := atomic.LoadInt64(&s.Info.ClientsMaximum)
		if count <= peak || atomic.CompareAndSwapInt64(&s.Info.ClientsMaximum, peak, count) {
			return true
		}
	}
}

func (s *Server) releaseClient() { atomic.AddInt64(&s.Info.ClientsConnected, -1) }

func (s *Server) keepInfoCurrent() {
	interval := time.Duration(max(s.Options.SysTopicResendInterval, 1)) * time.Second
	for cadence.Pause(s.node.wanted, interval) {
		s.updateInfo()
	}
}

// updateInfo also calls OnSysInfoTick. It does nothing between two runs.
func (s *Server) updateInfo() {
	r := s.node.findRun()
	if r == nil {
		return
	}
	stats, info, now := r.broker.Inline().ReadStatistics(), s.Info, time.Now().Unix()
	injected, inline := s.injected.Load(), int64(s.subscriptions.count())
	connected := atomic.LoadInt64(&info.ClientsConnected)
	sessions := max(stats.Sessions-s.countSessions(), connected)
	for field, value := range map[*int64]int64{
		&info.Time: now, &info.Uptime: now - atomic.LoadInt64(&info.Started),
		&info.MemoryAlloc: stats.HeapBytes, &info.Threads: int64(runtime.NumGoroutine()),
		&info.BytesReceived: stats.BytesReceived, &info.BytesSent: stats.BytesSent,
		&info.PacketsReceived: stats.PacketsReceived + injected, &info.PacketsSent: stats.PacketsSent,
		&info.MessagesReceived: stats.MessagesReceived + injected, &info.MessagesSent: stats.MessagesSent,
		&info.MessagesDropped: stats.Dropped, &info.Inflight: stats.Waiting, &info.InflightDropped: stats.Expired,
		&info.ClientsTotal: sessions, &info.ClientsDisconnected: sessions - connected,
		&info.Retained: stats.Retained, &info.Subscriptions: max(stats.Subscriptions-inline, 0),
	} {
		atomic.StoreInt64(field, value)
	}
	_ = s.guard("OnSysInfoTick", func() { s.hooks.OnSysInfoTick(info.Clone()) })
}

// countSessions returns the number of sessions that the subscriptions of the program use.
func (s *Server) countSessions() int64 {
	sharing, isRunning := s.common.count()
	n := int64(s.subscriptions.count() - sharing)
	if isRunning {
		n++
	}
	return n
}
