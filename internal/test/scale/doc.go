// Package scale tests that the cost of an operation grows no faster than the stored collection on which it works. It has only tests.
package scale
