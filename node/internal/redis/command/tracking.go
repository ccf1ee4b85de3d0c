package command

import (
	"bytes"
	"slices"

	"github.com/protocol7/snakes/node/internal/redis/resp"
)

// Tracking selects the reads for which a client receives invalidation messages.
type Tracking uint8

const (
	// TrackNothing means that tracking is off.
	TrackNothing Tracking = iota
	// TrackAll covers all reads.
	TrackAll
	// TrackOptIn covers the command or transaction after CLIENT CACHING YES.
	TrackOptIn
	// TrackOptOut covers all but the command or transaction after CLIENT CACHING NO.
	TrackOptOut
)

// TracksNext reports whether the client may cache the reply to its next command.
func (s *Settings) TracksNext() bool {
	return s.Tracking != TrackNothing && s.HasOpted == (s.Tracking == TrackOptIn)
}

// setTracking executes CLIENT TRACKING ON|OFF [OPTIN|OPTOUT].
func (c *Client) setTracking(state []byte, options [][]byte) resp.Reply {
	if isOption(state, "off") {
		c.Tracking = TrackNothing
		c.HasOpted = false
		return resp.OK
	}
	if slices.ContainsFunc(options, func(option []byte) bool { return isOption(option, "redirect") }) {
		// Clients such as Frappe match the start of this error, and then continue without their cache.
		return resp.Errorf("ERR The client ID you want redirect to does not exist: " +
			"snakes does not support REDIRECT; use tracking over RESP3 instead").Lacking(resp.Tracking)
	}
	mode := TrackAll
	for _, option := range options {
		switch name := lowerName(option); {
		case name == "optin" && mode != TrackOptOut:
			mode = TrackOptIn
		case name == "optout" && mode != TrackOptIn:
			mode = TrackOptOut
		case name == "bcast", name == "prefix", name == "noloop":
			return resp.Errorf("ERR CLIENT TRACKING supports the options OPTIN and OPTOUT, but not %s",
				bytes.ToUpper(option)).Lacking(resp.Tracking)
		default:
			return errSyntax
		}
	}
	if !isOption(state, "on") {
		return errSyntax
	}
	c.Tracking = mode
	c.HasOpted = false
	return resp.OK
}

// setCaching executes CLIENT CACHING YES|NO.
func (c *Client) setCaching(choice []byte) resp.Reply {
	if c.Tracking == TrackOptIn && isOption(choice, "yes") || c.Tracking == TrackOptOut && isOption(choice, "no") {
		c.HasOpted = true
		return resp.OK
	}
	return resp.Errorf("ERR CLIENT CACHING takes YES after CLIENT TRACKING ON OPTIN, and NO after OPTOUT")
}
