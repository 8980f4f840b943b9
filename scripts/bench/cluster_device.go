package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"time"
)

// This file measures how much one bad device in twenty slows an HTTP sink down for the others, for each class of answer.

const (
	goodDevices = 19
	badTopic    = "plant/20"
	// serviceTime is the time that the web service needs for each request.
	serviceTime = 20 * time.Millisecond
	// deviceRate is about the number of messages of each device that two nodes deliver in a second.
	deviceRate = 75
)

func (c *Cluster) measureBadDevice(ctx context.Context) error {
	if c.Sizes.Rows == 0 {
		return nil
	}
	answerWith := func(status int) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }
	}
	without, err := c.runDevices(ctx, goodDevices, nil)
	if err != nil {
		return err
	}
	c.note("HTTP sink without a bad device, messages per second", fmt.Sprintf("%.0f", without))
	for _, class := range []struct {
		name   string
		answer http.HandlerFunc
	}{
		{"422", answerWith(http.StatusUnprocessableEntity)},
		{"500", answerWith(http.StatusInternalServerError)},
		{"404", answerWith(http.StatusNotFound)},
		{"429 with Retry-After", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Retry-After", "60")
			w.WriteHeader(http.StatusTooManyRequests)
		}},
		{"a closed connection", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }},
		{"no answer", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }},
	} {
		with, err := c.runDevices(ctx, goodDevices+1, class.answer)
		if err != nil {
			return err
		}
		c.atLeast("HTTP sink, rate of good messages if one device in twenty gets "+class.name, with/without, 0.8, "%.2f ×")
	}
	return nil
}

// runDevices returns the rate at which a pair of nodes delivers the good messages of a backlog.
func (c *Cluster) runDevices(ctx context.Context, devices int, answerBad http.HandlerFunc) (float64, error) {
	ctx, cancel := context.WithTimeout(ctx, sinkTime)
	defer cancel()
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body) // only then does the server notice a closed connection
		time.Sleep(serviceTime)
		if r.Header.Get("Mqtt-Topic") == badTopic {
			answerBad(w, r)
		}
	}))
	defer service.Close()
	nodes, stop, err := c.start(ctx, 2)
	if err != nil {
		return 0, err
	}
	defer stop()
	each := int(6 * c.Sizes.Rate.Seconds() * deviceRate)
	if err := fillSink(ctx, nodes, sinkBacklog{each * devices, devices, Payload}, "type=http", "url="+service.URL); err != nil {
		return 0, err
	}
	r, err := measureDelivery(ctx, nodes, each*goodDevices)
	return r.perSecond, err
}
