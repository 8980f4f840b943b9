package main

import (
	"testing"

	"github.com/mqadmin/mqadmin/internal/test/clustertest"
)

func TestSystemKafkaRates(t *testing.T) {
	t.Parallel()
	if clustertest.RaceEnabled {
		t.Skip("the race detector makes the measured brokers too slow")
	}
	c := Cluster{Bin: findPrograms(t), Dir: t.TempDir(), Log: t.Output(), Sizes: ClusterSizes{Rounds: 1, Rows: 30_000}}
	rows, err := c.Run(t.Context(), func(name string) bool { return name == ClusterName+" kafka" })
	switch {
	case err != nil:
		t.Fatal(err)
	case len(rows) == 0:
		t.Skip("PostgreSQL is not installed")
	case len(rows) != 6:
		t.Errorf("the measurement has the rows %v", rows)
	}
}
