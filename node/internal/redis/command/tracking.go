package command

import (
	"slices"
	"strconv"
	"strings"

	"github.com/protocol7/snakes/node/internal/redis/internal/errreply"
	"github.com/protocol7/snakes/node/internal/redis/resp"
	"github.com/protocol7/snakes/node/internal/service/keyevents"
)

// maxPrefixes limits the prefixes of a connection, because each is compared with all others.
const maxPrefixes = 1000

// Tracking selects the keys for which a client receives invalidation messages.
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
	// TrackBroadcast covers all keys with certain prefixes, whether or not the client has read them.
	TrackBroadcast
)

// trackingModes has the option of CLIENT TRACKING that selects each mode.
var trackingModes = [...]string{TrackOptIn: "optin", TrackOptOut: "optout", TrackBroadcast: "bcast"}

// TrackingOptions are the arguments of CLIENT TRACKING.
type TrackingOptions struct {
	Mode Tracking
	// Redirect is the ID of the connection that receives the invalidations. It is 0 without REDIRECT.
	Redirect int64
	NoLoop   bool
	// Prefixes is sorted. It has at least one element for TrackBroadcast, and none otherwise.
	Prefixes []string
}

// ErrUnknownTarget rejects the ID after REDIRECT. Frappe matches the start of this error, and then continues without
// its cache.
const ErrUnknownTarget = errreply.Error("ERR The client ID you want redirect to does not exist on this node, " +
	"or has another scope. A load balancer has probably sent the two connections to different nodes.")

// setTracking executes CLIENT TRACKING ON|OFF [REDIRECT id] [PREFIX prefix]... [BCAST|OPTIN|OPTOUT] [NOLOOP].
func setTracking(env *Env, state []byte, args [][]byte) resp.Reply {
	var options TrackingOptions
	if !isOption(state, "off") {
		var problem resp.Reply
		if options, problem = parseTracking(state, args); problem.Kind != resp.Error {
			problem = options.extend(env.Session.Tracking())
		}
		if problem.Kind == resp.Error {
			return problem
		}
	}
	if err := env.Session.Track(options); err != nil {
		return errreply.ForRead(err)
	}
	env.Client.HasOpted = false
	return resp.OK
}

// parseTracking returns the options of CLIENT TRACKING ON, or an error reply.
func parseTracking(state []byte, args [][]byte) (o TrackingOptions, _ resp.Reply) {
	o.Mode = TrackAll
	for i := 0; i < len(args); i++ {
		name := lowerName(args[i])
		hasValue := i+1 < len(args)
		switch mode := slices.Index(trackingModes[:], name); {
		case mode > 0 && o.Mode != TrackAll && o.Mode != Tracking(mode):
			return o, resp.Errorf("ERR OPTIN and OPTOUT are not compatible with BCAST or with each other")
		case mode > 0:
			o.Mode = Tracking(mode)
		case name == "noloop":
			o.NoLoop = true
		case name == "prefix" && hasValue:
			i++
			if len(args[i]) > keyevents.MaxPrefix {
				return o, resp.Errorf("%s a prefix must not exceed %d bytes", CodeTooLarge, keyevents.MaxPrefix)
			}
			o.Prefixes = append(o.Prefixes, string(args[i]))
		case name == "redirect" && o.Redirect != 0:
			return o, resp.Errorf("ERR A client can only redirect to a single other client")
		case name == "redirect" && hasValue:
			i++
			var err error
			if o.Redirect, err = strconv.ParseInt(string(args[i]), 10, 64); err != nil {
				return o, errNotInteger
			} else if o.Redirect == 0 {
				return o, ErrUnknownTarget.Reply()
			}
		default:
			return o, errSyntax
		}
	}
	if !isOption(state, "on") {
		return o, errSyntax
	}
	return o, resp.Reply{}
}

// extend adds the prefixes that the connection already has. It returns an error reply if the result is invalid.
func (o *TrackingOptions) extend(old TrackingOptions) resp.Reply {
	isBroadcast := o.Mode == TrackBroadcast
	switch {
	case !isBroadcast && o.Prefixes != nil:
		return resp.Errorf("ERR PREFIX option requires BCAST mode to be enabled")
	case old.Mode != TrackNothing && isBroadcast != (old.Mode == TrackBroadcast):
		return resp.Errorf("ERR You can't switch BCAST mode on/off before disabling tracking for this client")
	case len(o.Prefixes)+len(old.Prefixes) > maxPrefixes:
		return resp.Errorf("%s a connection is limited to %d prefixes", CodeTooLarge, maxPrefixes)
	case isBroadcast && o.Prefixes == nil:
		o.Prefixes = []string{""}
	}
	o.Prefixes = append(o.Prefixes, old.Prefixes...)
	slices.Sort(o.Prefixes)
	o.Prefixes = slices.Compact(o.Prefixes)
	for i := 1; i < len(o.Prefixes); i++ {
		if strings.HasPrefix(o.Prefixes[i], o.Prefixes[i-1]) {
			return resp.Errorf("ERR Prefix '%s' overlaps with the prefix '%s'. "+
				"Prefixes for a single client must not overlap.", o.Prefixes[i], o.Prefixes[i-1])
		}
	}
	return resp.Reply{}
}

// trackingInfo executes CLIENT TRACKINGINFO.
func trackingInfo(env *Env) resp.Reply {
	o := env.Session.Tracking()
	flags := []resp.Reply{bulk("on")}
	if o.Mode == TrackNothing {
		flags[0] = bulk("off")
		o.Redirect = -1
	}
	addFlag := func(isSet bool, name string) {
		if isSet {
			flags = append(flags, bulk(name))
		}
	}
	addFlag(o.Mode > TrackAll, trackingModes[o.Mode])
	addFlag(env.Client.HasOpted && o.Mode == TrackOptIn, "caching-yes")
	addFlag(env.Client.HasOpted && o.Mode == TrackOptOut, "caching-no")
	addFlag(o.NoLoop, "noloop")
	return resp.Reply{Kind: resp.Map, Items: []resp.Reply{
		bulk("flags"),
		{Kind: resp.Set, Items: flags},
		bulk("redirect"), resp.Number(o.Redirect),
		bulk("prefixes"), resp.List(bulks(o.Prefixes...)...),
	}}
}

// setCaching executes CLIENT CACHING YES|NO.
func setCaching(env *Env, choice []byte) resp.Reply {
	mode := env.Session.Tracking().Mode
	if mode == TrackOptIn && isOption(choice, "yes") || mode == TrackOptOut && isOption(choice, "no") {
		env.Client.HasOpted = true
		return resp.OK
	}
	return resp.Errorf("ERR CLIENT CACHING takes YES after CLIENT TRACKING ON OPTIN, and NO after OPTOUT")
}

// KnownState returns the state that a client can infer for the i-th key of a command from the arguments and the reply.
// It covers GET and the common writes of strings.
func (c *Command) KnownState(args [][]byte, i int, reply resp.Reply) keyevents.Digest {
	isOK := reply.Kind == resp.Status
	switch {
	case c.Name == "set" && isOK:
		return keyevents.DigestOf(args[2])
	case (c.Name == "setex" || c.Name == "psetex") && isOK:
		return keyevents.DigestOf(args[3])
	case c.Name == "mset" && isOK:
		return keyevents.DigestOf(args[2*i+2])
	case c.Name == "get" && reply.Kind == resp.Bulk:
		return keyevents.DigestOf(reply.Text)
	case c.Name == "get" && reply.Kind == resp.Null, c.Has(Deletes) && reply.Kind == resp.Integer:
		return keyevents.Missing
	case slices.Contains([]string{"incr", "incrby", "decr", "decrby"}, c.Name) && reply.Kind == resp.Integer:
		return keyevents.DigestOf(strconv.AppendInt(nil, reply.Integer, 10))
	}
	return keyevents.UnknownState
}
