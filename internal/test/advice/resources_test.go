package advice

import (
	"math"
	"strings"
	"sync/atomic"
	"time"

	"github.com/mqadmin/mqadmin/internal/admin/finding"
	"github.com/mqadmin/mqadmin/internal/broker"
)

const (
	megabyte = 1 << 20
	diskSize = 10_000 * megabyte
)

func listResourceRows() []row {
	smallBudget := map[string]string{"memory_budget": "200MB"}
	return []row{
		{kind: finding.DiskNearlyFull, prepare: measureDisks, run: runShortOfSpace(500*megabyte, "Free up space")},
		{kind: finding.StoreUnwritable, prepare: measureDisks, run: runShortOfSpace(megabyte, "Free up disk space")},
		{kind: finding.NotReadyStoreUnwritable, prepare: measureDisks, run: runShortOfSpace(megabyte, "Free up disk space")},
		{kind: finding.NotReadyMetadataUnwritable, nodes: 1, run: func(s *site) {
			s.n1.FillDisk()
			s.try("mqadmin group add name=other topic=other") // the node notices it at its next write
			s.find().do("Free up space in data_dir", s.n1.EmptyDisk)
			s.expectQuiet(finding.GroupNoMembers)
			s.publishJobs(s.n1, 3)
		}},
		{kind: finding.NotReadyDiskSlow, nodes: 1, run: func(s *site) {
			publisher := s.connect(s.newClient("sensor"), s.n1)
			release := s.n1.HangDisk("messages")
			defer release()
			job := s.sendJob(publisher, "jobs/a")
			s.find().do("Check the disk", release)
			s.awaitAccepted(job)
		}},
		{kind: finding.MemoryShort, nodes: 1, settings: smallBudget, prepare: measureHeap, run: runShortOfMemory(130*megabyte, "restart that node")},
		{
			kind: finding.NotReadyMemoryExhausted, nodes: 1, settings: smallBudget, prepare: measureHeap,
			run: runShortOfMemory(190*megabyte, "restart this node"),
		},
		{kind: finding.CopyBehind, run: func(s *site) {
			s.run("mqadmin set message_store.copy_rate=100 --persist")
			s.n2.Stop()
			s.check(s.n2.RemoveData("messages/replicas"))
			sensor := s.connect(s.newClient("sensor"), s.n1)
			for i := range 100 {
				job := sensor.Publish("jobs/a", strings.Repeat(string(rune('0'+i%10)), 1000+i), 2, false)
				s.jobs = append(s.jobs, job)
				s.awaitAccepted(job)
			}
			s.start(s.n2)
			time.Sleep(5 * time.Minute)
			s.find().do("raise message_store.copy_rate", func() { s.run("mqadmin set message_store.copy_rate=50MB --persist") })
			s.expectGoneWithin(time.Minute)
		}},
	}
}

func measureDisks(s *site) {
	for _, n := range s.cluster.Nodes {
		n.SetDiskUsage(diskSize/2, diskSize)
	}
}

func runShortOfSpace(freeBytes uint64, words string) func(*site) {
	return func(s *site) {
		s.n2.SetDiskUsage(freeBytes, diskSize)
		s.find().do(words, func() { s.n2.SetDiskUsage(diskSize/2, diskSize) })
		s.expectQuiet(finding.GroupNoMembers)
		s.publishJobs(s.n2, 3)
	}
}

// heap stands for the memory of a process, which the simulated nodes share with the test.
type heap struct{ used atomic.Int64 }

func (h *heap) Used() int64                   { return h.used.Load() }
func (*heap) Collect()                        {}
func (*heap) NextCollection() <-chan struct{} { return nil }
func (*heap) SetLimit(int64) int64            { return math.MaxInt64 }

func measureHeap(s *site) {
	s.n1.AdjustSystem = func(system *broker.System) { system.Heap = &s.heap }
}

// runShortOfMemory lets the node need the same memory after its restart.
func runShortOfMemory(usedBytes int64, words string) func(*site) {
	return func(s *site) {
		s.heap.used.Store(usedBytes)
		a := s.find()
		if a.command != "" {
			a.look("memory")
		}
		a.do("raise memory_budget and "+words, func() {
			s.n1.Settings["memory_budget"] = "1GB"
			s.restart(s.n1)
		})
		s.publishJobs(s.n1, 3)
	}
}
