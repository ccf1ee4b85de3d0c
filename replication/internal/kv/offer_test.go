package kv

import (
	"testing"
	"time"
)

func TestOfferCaseIsWorthwhile(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		OfferCase
		want bool
	}{
		"between zones":      {OfferCase{IsHealthy: true, RoundTrip: 2 * ms, DiskTime: ms}, true},
		"largest value":      {OfferCase{IsHealthy: true, RoundTrip: 80 * ms, Bytes: 64 << 10}, true},
		"larger value":       {OfferCase{IsHealthy: true, RoundTrip: 80 * ms, Bytes: 64<<10 + 1}, false},
		"loopback":           {OfferCase{IsHealthy: true, RoundTrip: ms / 2}, false},
		"unknown round trip": {OfferCase{IsHealthy: true}, false},
		"slow disk":          {OfferCase{IsHealthy: true, RoundTrip: 20 * ms, DiskTime: 11 * ms}, false},
		"unhealthy member":   {OfferCase{RoundTrip: 80 * ms}, false},
		"rival":              {OfferCase{IsHealthy: true, RoundTrip: 80 * ms, HasRival: true}, false},
	} {
		if got := c.IsWorthwhile(); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
