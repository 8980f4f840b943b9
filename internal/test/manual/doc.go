// Package manual tests that the commands, flags, settings, files and links that the Markdown files
// of the repository mention all exist. Package clustertest runs the examples.
package manual
