// Package bridgesim tests bridges in virtual time. The brokers are real ones of package simulation, with default
// settings. The remote broker is a model that refuses, throttles, stays silent, closes connections and loses its
// session, as real ones do.
//
//	go test ./internal/test/bridgesim -run Random -v -seeds 200
package bridgesim
