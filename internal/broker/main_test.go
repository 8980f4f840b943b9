package broker

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/mqadmin/mqadmin/internal/test/kit/machine"
)

// A start that fails does not wait for the key that peer.NewSecret derives in the background. That computation ends by itself.
func TestMain(m *testing.M) {
	const argon2 = "golang.org/x/crypto/argon2."
	goleak.VerifyTestMain(machine.Isolate(m), goleak.IgnoreAnyFunction(argon2+"deriveKey"), goleak.IgnoreAnyFunction(argon2+"processBlocks.func1"))
}
