package embedded_test

import (
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	mqtt "github.com/mochi-mqtt/server/v2"
	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/mqadmin/mqadmin/api/embedded"
)

// answers says what this broker does with each exported member of one of mochi's types. Each list is separated by spaces.
type answers struct {
	// asInMochi work as there. The guide has to name each member that differs.
	asInMochi, differ string
}

func listAnswers() map[reflect.Type]answers {
	return map[reflect.Type]answers{
		reflect.TypeFor[mqtt.Hook](): {
			asInMochi: "ID Provides Init Stop SetOpts OnStarted OnStopped OnConnectAuthenticate OnSessionEstablish OnSessionEstablished OnDisconnect " +
				"OnSysInfoTick OnPacketRead OnPacketSent OnSubscribed OnUnsubscribe OnQosComplete",
			differ: "OnConnect OnACLCheck OnSubscribe OnUnsubscribed OnPublish OnPublished OnWillSent OnClientExpired " + refusedMethods,
		},
		reflect.TypeFor[mqtt.Options](): {
			asInMochi: "Listeners Hooks Capabilities Logger",
			differ:    "ClientNetWriteBufferSize ClientNetReadBufferSize SysTopicResendInterval InlineClient",
		},
		reflect.TypeFor[mqtt.Capabilities](): {
			asInMochi: "MaximumClients MinimumProtocolVersion",
			differ: "MaximumMessageExpiryInterval MaximumClientWritesPending MaximumSessionExpiryInterval MaximumPacketSize ReceiveMaximum MaximumInflight " +
				"TopicAliasMaximum Compatibilities " + refusedCapabilities,
		},
		reflect.TypeFor[mqtt.Compatibilities](): {
			asInMochi: "ObscureNotAuthorized AlwaysReturnResponseInfo RestoreSysInfoOnRestart", // the last two need a hook that is refused
			differ:    "PassiveClientDisconnect NoInheritedPropertiesOnAck",
		},
		reflect.TypeFor[mqtt.Client]():           {asInMochi: "ID Properties State Net RWMutex"},
		reflect.TypeFor[mqtt.ClientConnection](): {asInMochi: "Conn Remote Listener Inline"},
		reflect.TypeFor[mqtt.ClientProperties](): {asInMochi: "Username Will", differ: "Props Clean ProtocolVersion"},
		reflect.TypeFor[mqtt.ClientState]():      {asInMochi: "Subscriptions Keepalive", differ: "Inflight TopicAliases ServerKeepalive"},
		reflect.TypeFor[*mqtt.Client](): {
			asInMochi: "Closed IsTakenOver ParseConnect Stop StopCause StopTime Lock Unlock RLock RUnlock RLocker TryLock TryRLock",
			differ:    "WritePacket WriteLoop Read ReadFixedHeader ReadPacket NextPacketID ResendInflightMessages ClearInflights ClearExpiredInflights",
		},
		reflect.TypeFor[packets.Packet](): {
			asInMochi: "Connect Properties Payload ReasonCodes Filters TopicName FixedHeader Expiry SessionPresent ReasonCode ReservedBit Ignore",
			differ:    "Origin Created Mods PacketID ProtocolVersion",
		},
	}
}

const (
	refusedMethods = "OnAuthPacket OnPacketEncode OnPacketProcessed OnSelectSubscribers OnPublishDropped OnRetainMessage " +
		"OnRetainPublished OnQosPublish OnQosDropped OnPacketIDExhausted OnWill OnRetainedExpired " +
		"StoredClients StoredSubscriptions StoredInflightMessages StoredRetainedMessages StoredSysInfo"
	refusedCapabilities = "SharedSubAvailable MaximumQos RetainAvailable WildcardSubAvailable SubIDAvailable"
)

func listMembers(kind reflect.Type) (names []string) {
	if kind.Kind() != reflect.Struct {
		for m := range kind.Methods() {
			names = append(names, m.Name)
		}
		return names
	}
	for f := range kind.Fields() {
		if f.IsExported() {
			names = append(names, f.Name)
		}
	}
	return names
}

func TestEachMemberOfMochiHasAnAnswer(t *testing.T) {
	guide, err := os.ReadFile("../../docs/guides/embedding.md")
	must(t, err)
	for kind, a := range listAnswers() {
		answered := slices.Sorted(strings.FieldsSeq(a.asInMochi + " " + a.differ))
		if members := slices.Sorted(slices.Values(listMembers(kind))); !slices.Equal(answered, members) {
			t.Errorf("%v has the members\n%q, but there are answers for\n%q", kind, members, answered)
		}
		for name := range strings.FieldsSeq(a.differ) {
			if !strings.Contains(string(guide), name+"`") {
				t.Errorf("the guide does not say how %s of %v differs", name, kind)
			}
		}
	}
}

type providesAll struct{ mqtt.HookBase }

func (*providesAll) Provides(byte) bool { return true }

func TestRefusalsNameTheirMembers(t *testing.T) {
	o := quiet()
	o.Capabilities = mqtt.NewDefaultServerCapabilities()
	s := embedded.New(o)
	defer s.Close()
	capabilities := reflect.ValueOf(o.Capabilities).Elem()
	for name := range strings.FieldsSeq(refusedCapabilities) {
		capabilities.FieldByName(name).SetZero()
	}
	expectNames(t, s.Serve(), refusedCapabilities)
	expectNames(t, s.AddHook(new(providesAll), nil), refusedMethods)
}

func expectNames(t *testing.T, err error, names string) {
	t.Helper()
	for name := range strings.FieldsSeq(names) {
		if err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("the error does not name %s: %v", name, err)
		}
	}
}
