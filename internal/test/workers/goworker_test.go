package workers

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"

	"github.com/mqadmin/mqadmin/internal/test/kit/installation"
)

// envGoWorker turns the test program into a worker, so that a test can kill a worker that uses paho.golang.
const envGoWorker = "MQADMIN_TEST_GO_WORKER"

// goWorker is the equivalent of testdata/worker.py.
type goWorker struct{ workerSpec }

func runGoWorker(argument string) error {
	stopping, cancel := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer cancel()
	w := &goWorker{}
	err := json.Unmarshal([]byte(argument), &w.workerSpec)
	if err != nil {
		return err
	}
	ca, err := os.ReadFile(os.Getenv("MQTT_CA_FILE"))
	if err != nil {
		return err
	}
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(ca)
	conn, err := tls.Dial("tcp", w.Address, &tls.Config{RootCAs: trusted})
	if err != nil {
		return err
	}
	client := paho.NewClient(paho.ClientConfig{
		Conn: packets.NewThreadSafeConn(conn), PacketTimeout: patience,
		OnClientError:      func(error) { printRecord(record{Event: eventDropped}) },
		OnServerDisconnect: func(*paho.Disconnect) { printRecord(record{Event: eventDropped}) },
		OnPublishReceived:  []func(paho.PublishReceived) (bool, error){w.onJob},
	})
	connect := &paho.Connect{
		ClientID: w.ClientID, CleanStart: !w.IsDurable, KeepAlive: 60,
		Username: installation.User, UsernameFlag: true, Password: []byte(installation.Password), PasswordFlag: true,
	}
	if w.IsDurable {
		connect.Properties = &paho.ConnectProperties{SessionExpiryInterval: new(uint32(3600)), RequestProblemInfo: true}
	}
	_, err = client.Connect(context.Background(), connect)
	if err != nil {
		return err
	}
	_, err = client.Subscribe(context.Background(), &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: w.Filter, QoS: w.QoS}}})
	if err != nil {
		return err
	}
	printRecord(record{Event: eventReady})
	<-stopping.Done()
	return client.Disconnect(&paho.Disconnect{}) // it closes the connection, and then waits for the jobs that the client has received
}

func (w *goWorker) onJob(received paho.PublishReceived) (bool, error) {
	job := received.Packet
	report := func(event string) {
		printRecord(record{
			Event: event, Job: string(job.Payload), PacketID: job.PacketID,
			IsDup: job.Duplicate(), Attempt: job.Properties.User.Get("job-attempt"),
		})
	}
	_, err := os.Stat(w.OutageFile)
	if err == nil {
		report(eventRefused)
		_, err = received.Client.Publish(context.Background(), &paho.Publish{Topic: fmt.Sprint("$job/retry/", job.PacketID)})
		return true, err
	}
	report(eventBegun)
	time.Sleep(time.Duration(w.JobMillis) * time.Millisecond)
	report(eventDone)
	return true, nil
}

func printRecord(r record) {
	r.Millis = float64(time.Now().UnixMilli())
	json.NewEncoder(os.Stdout).Encode(r)
}
