// Package sinks tests a real pair of nodes with real targets: Apache Kafka, and PostgreSQL. Its tests check the order, slow lines, and the
// limits and settings of the servers.
package sinks
