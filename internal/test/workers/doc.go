// Package workers tests work queues with real workers: processes that use Paho for Python, MQTT.js or
// paho.golang with the library's default settings, on a cluster of two broker processes. The tests
// count from each worker's own record of finished work, because the broker's figures cannot show a
// job that was acknowledged but never done.
//
// Without flags, the tests run a sample of the cases. With -all, they run every combination of
// library, QoS, kind of session and job time. The package also runs the programs and commands of the
// guides on work queues, and takes workers of package api/worker through the kill of either node.
// A worker of the package for Python goes through several faults behind HAProxy.
// The flags -rates and -steady each enable a long measurement.
package workers
