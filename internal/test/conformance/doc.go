// Package conformance tests the broker through its network connections only. It has one test for
// each observable server requirement of MQTT 3.1.1 and 5.0, and tests for MQTT 3.1, bridges, and the
// behaviour that other conformance suites check. The requirements are paraphrased in testdata/*.tsv.
// README.md is generated from them, and each needs either a test or a reason
// why it has none.
package conformance
