// Package interop runs third-party clients (Paho, mosquitto's programs and MQTT.js) against a broker
// process, over every kind of listener, and runs real applications across broker restarts. It finds
// mistakes that our own encoder and decoder share.
package interop
