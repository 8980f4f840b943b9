//go:build nocount

package metrics

// With the build tag nocount counters cost nothing and stay 0. scripts/counting.sh measures the
// cost of counting with such a broker.

// Inc does nothing.
func (c *Counter) Inc() {}

// Add does nothing.
func (c *Counter) Add(int) {}
