// Command minimal is the first example of the guide. Its arguments are settings.
package main

import (
	"errors"
	"log"
	"os"

	"github.com/mochi-mqtt/server/v2/hooks/auth"
	"github.com/mochi-mqtt/server/v2/listeners"

	"github.com/mqadmin/mqadmin/api/embedded"
)

func main() {
	server := embedded.New(nil, os.Args[1:]...)
	err := errors.Join(
		server.AddHook(new(auth.AllowHook), nil),
		server.AddListener(listeners.NewTCP(listeners.Config{ID: "tcp", Address: "127.0.0.1:0"})),
		server.Serve(),
		server.Publish("a", nil, false, 2),
		server.Close(),
	)
	if err != nil {
		log.Fatal(err)
	}
}
