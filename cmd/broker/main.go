// Command broker is a clustered MQTT broker.
package main

import "github.com/mqadmin/mqadmin/api/embedded"

func main() { embedded.Main(nil) }
