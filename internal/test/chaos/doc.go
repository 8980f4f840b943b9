// Package chaos holds the tests that kill, pause, disconnect and upgrade broker processes under load, and
// count what their clients have lost. Its clients do what MQTT asks of a client whose server may crash,
// and record everything that they see. The tests in network namespaces need root and run only with the
// flag -lab-runs, which make chaos sets.
package chaos
