// Package mainjob tests the most important use of the product with real processes. It is the only such package in make test.
package mainjob
