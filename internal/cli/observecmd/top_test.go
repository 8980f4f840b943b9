package observecmd

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/charmbracelet/x/ansi"

	pb "github.com/mqadmin/mqadmin/api/mqadmin/v1"
	"github.com/mqadmin/mqadmin/internal/test/clitest"
)

func busyScreen(nodes int) *screen {
	r := &pb.ShowActivityResponse{}
	for i := range nodes {
		r.Nodes = append(r.Nodes, &pb.NodeActivity{
			Node: fmt.Sprintf("VerneMQ@192.168.100.%d", 123+i), Clients: 40_000, Received: 450_000, Sent: 1234, Dropped: 0.5, Cpu: 0.06, Memory: 41359656 << (i % 3 * 3),
		})
	}
	for i := range maxTopLimit {
		id := fmt.Sprintf("%d-日本\x1b[2J-%s", i, strings.Repeat("x", i*20%100))
		r.Clients = append(r.Clients, &pb.ClientActivity{ClientId: id, Node: "VerneMQ@192.168.100.123", Received: 100 - float64(i)})
		r.Topics = append(r.Topics, &pb.TopicActivity{Topic: "sensors/" + id, Mountpoint: "lab", Received: 3})
	}
	r.Queues = []*pb.QueueLength{{ClientId: "archive", Node: "VerneMQ@192.168.100.124", Waiting: 1_500_000}}
	return &screen{o: &topOptions{interval: 2 * time.Second}, last: r}
}

func TestScreenOf80By24(t *testing.T) {
	clitest.Golden(t, "top-80x24.txt", ansi.Strip(strings.Join(busyScreen(3).render(80, 24), "\n"))+"\n")
}

func TestWideScreenHasTwoColumns(t *testing.T) {
	clitest.Golden(t, "top-160x20.txt", ansi.Strip(strings.Join(busyScreen(3).render(160, 20), "\n"))+"\n")
}

func TestScreenFillsTheTerminal(t *testing.T) {
	for _, size := range [][2]int{{80, 24}, {160, 48}, {140, 24}, {40, 10}, {1, 1}} {
		for _, nodes := range []int{1, 30} {
			lines := busyScreen(nodes).render(size[0], size[1])
			text := strings.Join(lines, "\n")
			if len(lines) != size[1] || strings.Contains(text, "\x1b[2J") {
				t.Errorf("%v, %d nodes: %d lines:\n%q", size, nodes, len(lines), text)
			}
			for _, line := range lines {
				if ansi.StringWidth(line) > size[0] {
					t.Errorf("%v, %d nodes: the line %q is too long", size, nodes, line)
				}
			}
			for _, word := range []string{"q quit", "memory", "total", "0-日本", "sensors/", "archive"} {
				if size[0] >= 80 && !strings.Contains(text, word) {
					t.Errorf("%v, %d nodes: %q is missing:\n%s", size, nodes, word, text)
				}
			}
		}
	}
}
