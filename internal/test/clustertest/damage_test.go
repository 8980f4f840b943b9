package clustertest_test

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"
)

// TestDamagedStoreIsRepaired changes a bit in each large file of a message store. The node fetches its second copy instead.
func TestDamagedStoreIsRepaired(t *testing.T) {
	t.Parallel()
	nodes := startCluster(t, 2)
	n := nodes[1]
	subscriber := who{Addr: n.MQTT, ID: "billing", Version: 5, Durable: true}
	c := connect(t, subscriber)
	c.subscribe(t, "jobs", 2)
	c.close()
	awaitSession(t, n, c.ID, offline(n, 0))
	publisher, want := connect(t, who{Addr: n.MQTT, ID: "publisher", Version: 5}), make([]string, 100)
	for i := range want {
		for range 200 { // random, so that compression leaves the files large
			want[i] += rand.Text()
		}
		publisher.publish(t, "jobs", want[i], 2, false)
	}
	awaitCurrentCopies(t, n)
	stop(t, n)

	const offset = 100_000
	store := filepath.Join(n.DataDir(), "messages")
	files, _ := filepath.Glob(filepath.Join(store, "*.*")) // the pattern is valid
	for _, file := range files {
		if content, _ := os.ReadFile(file); len(content) > offset {
			content[offset] ^= 1
			if err := os.WriteFile(file, content, 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	start(t, n)
	await(t, func() error {
		n.Admin(t.Context(), "node", "verify") // finds the damage that the start has not read, and fails during the repair
		_, err := os.Stat(filepath.Join(store, "damaged"))
		return err
	})
	awaitMembers(t, nodes...)
	awaitCurrentCopies(t, n)
	connect(t, subscriber).expect(t, want...)
}
