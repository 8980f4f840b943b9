package meta

import (
	"log/slog"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mqadmin/mqadmin/internal/cluster/meta/metapb"
	"github.com/mqadmin/mqadmin/internal/cluster/meta/state"
)

// The cluster may refuse an ordinary registration and expect its caller to repeat it. The caller of a journalled one has
// its answer already, and the node would delete the session's queue.
func TestCommandThatWasSentBeforeANetsplitIsMergedAfterIt(t *testing.T) {
	p := newProposer(&Config{NodeID: 1, Incarnation: 1, MaxOverlay: 10, Logger: slog.New(slog.DiscardHandler)}, new(clock))
	p.setVerified()
	register := &metapb.Command{Op: &metapb.Command_Register{Register: &metapb.Register{Client: "c", Durable: true}}}
	if err := p.enqueue(&op{cmd: register, withoutQuorum: true}); err != nil {
		t.Fatal(err)
	}
	takeCommand := func() *metapb.Command {
		c := new(metapb.Command)
		if err := proto.Unmarshal(p.takeBatch(10).commands[0], c); err != nil {
			t.Fatal(err)
		}
		return c
	}
	first := takeCommand() // for a leader that has failed
	p.setIsolated(true)
	p.answerJournalled(p.unjournalledOps(7), make([]state.Result, 1))
	p.setIsolated(false)
	p.resend()
	if again := takeCommand(); !again.GetOverlay() || again.GetRegister().GetSeenIndex() != 7 || again.GetSequence() != first.GetSequence() {
		t.Errorf("the command %v was sent again as %v", first, again)
	}
}
