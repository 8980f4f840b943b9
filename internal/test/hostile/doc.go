// Package hostile tests the broker with malformed packets, very slow senders, clients that never
// read, floods, and connections that end in the middle of a packet. The broker must not panic or
// leak, must stay within its limits, and must keep serving other clients.
package hostile
