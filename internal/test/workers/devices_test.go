//go:build unix

package workers

import (
	"context"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/eclipse/paho.golang/paho"
	"github.com/google/go-cmp/cmp"

	"github.com/mqadmin/mqadmin/internal/test/databasetest"
	"github.com/mqadmin/mqadmin/internal/test/kit/installation"
	"github.com/mqadmin/mqadmin/internal/test/kit/poll"
)

var deviceRecipe = regexp.MustCompile("(?s)### History and latest values.*?```sql\n(.*?)```.*?```sql\n(.*?)```.*?`(skip=.*?)`")

// fleet has twenty devices in the shapes of Tasmota, Zigbee2MQTT and Shelly. The first one sends rubbish.
type fleet struct {
	t       *testing.T
	pair    *pair
	rounds  int
	history []string          // the expected rows
	latest  map[string]string // by topic
}

func (f *fleet) publish(device int, topic, payload string) {
	_, err := f.pair.producers[device%2].Publish(f.t.Context(), &paho.Publish{Topic: topic, QoS: 2, Payload: []byte(payload)})
	must(f.t, err)
}

func (f *fleet) publishRounds(count int) {
	rubbish := []string{"\xff\x00", `{"temperature": "warm"}`, `{"temperature": 2`, `{"temperature": 1, "params": {"ts": [1]}}`}
	for range count {
		f.rounds++
		f.publish(0, "zigbee2mqtt/broken", rubbish[f.rounds%len(rubbish)])
		f.publish(1, "tele/d3/LWT", "Online")
		f.publish(0, "shelly2/online", "true")
		f.publish(1, "zigbee2mqtt/bridge/state", "online")
		for device := 1; device < 20; device++ {
			celsius := float64(device) + float64(f.rounds)/2
			topic := fmt.Sprintf([]string{"tele/d%d/SENSOR", "zigbee2mqtt/room %d", "shelly%d/events/rpc"}[device%3], device)
			f.publish(device, topic, []string{
				fmt.Sprintf(`{"Time":"2027-01-15T08:00:00","AM2301":{"Temperature":%.1f,"Humidity":nan},"TempUnit":"C"}`, celsius),
				fmt.Sprintf(`{"battery":100,"linkquality":87,"temperature":%v,"update":{"state":null}}`, celsius),
				fmt.Sprintf(`{"method":"NotifyStatus","params":{"ts":%d.25,"temperature:0":{"id":0,"tC":%v}}}`, 1_800_000_000+f.rounds, celsius),
			}[device%3])
			f.latest[topic] = fmt.Sprint(topic, "|", celsius)
			f.history = append(f.history, f.latest[topic])
		}
	}
}

// awaitOutput repeats a command until it succeeds and its output matches a pattern.
func (f *fleet) awaitOutput(pattern string, args ...string) {
	f.t.Helper()
	ctx, cancel := context.WithTimeout(f.t.Context(), patience)
	defer cancel()
	must(f.t, poll.Await(ctx, func() error {
		if r := f.pair.nodes[0].Admin(f.t.Context(), args...); r.Code != 0 || !regexp.MustCompile(pattern).MatchString(r.Stdout) {
			return fmt.Errorf("%v: %+v", args, r)
		}
		return nil
	}))
}

// TestSystemDevicesFillTheTablesOfTheGuide sends a mixed stream through two nodes, while the database crashes and returns.
func TestSystemDevicesFillTheTablesOfTheGuide(t *testing.T) {
	t.Parallel()
	db := databasetest.Postgres(t)
	t.Cleanup(databasetest.Close)
	page, err := os.ReadFile("../../../docs/guides/sinks.md")
	must(t, err)
	recipe := deviceRecipe.FindStringSubmatch(string(page))
	if recipe == nil {
		t.Fatal("the guide has no statement for the latest values")
	}
	db.Query(t, recipe[1]+"CREATE TABLE senders (name text, address inet, retain boolean)")
	f := &fleet{t: t, pair: startPair(t), latest: map[string]string{}}
	f.awaitOutput("", "sink", "add", "name=home", "topic=#", "type=postgres", "url="+db.URL(), "sql="+recipe[2], recipe[3], "delivery-limit=1")
	f.awaitOutput("", "sink", "add", "name=senders", "topic=tele/+/LWT", "type=postgres", "url="+db.URL(),
		"sql=INSERT INTO senders VALUES (${username}, ${peerhost}, ${flags.retain})")
	f.awaitOutput(`payload.temperature.* 21\.5`, "sink", "test", "name=home", "topic=zigbee2mqtt/sample", `payload={"temperature": 21.5}`)

	f.publishRounds(4)
	db.Kill(t)
	f.publishRounds(8)
	f.awaitOutput(",unavailable,", "sink", "show", "name=home", "--format", "csv")
	db.Start(t)
	f.publishRounds(4)
	f.awaitOutput("", "group", "wait", "name=home", "--empty")
	f.awaitOutput("", "group", "wait", "name=senders", "--empty")

	for sql, want := range map[string][]string{
		"SELECT sensor, celsius FROM history":                          f.history,
		"SELECT sensor, celsius FROM latest":                           slices.Collect(maps.Values(f.latest)),
		"SELECT DISTINCT time FROM latest WHERE sensor LIKE 'shelly%'": {"2027-01-15 08:00:16.25+00"},
		"SELECT DISTINCT * FROM senders":                               {installation.User + "|127.0.0.1|f"},
	} {
		if diff := cmp.Diff(slices.Sorted(slices.Values(want)), slices.Sorted(slices.Values(db.Query(t, sql)))); diff != "" {
			t.Errorf("%s (-want +got):\n%s", sql, diff)
		}
	}
	f.awaitOutput("^"+strings.Repeat("zigbee2mqtt/broken\n", f.rounds)+"$", "dead-letter", "show", "group=home", "--jq", ".dead_letters[].topic")
}
