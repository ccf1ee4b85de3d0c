package api

import (
	"fmt"
	"net/http"

	"github.com/protocol7/snakes/node/client"
	"github.com/protocol7/snakes/node/internal/frontend/errkind"
	"github.com/protocol7/snakes/node/internal/http/web"
	"github.com/protocol7/snakes/node/verdict"
)

// operations are the administrative actions on this node.
type operations interface {
	// Leave starts leaving the cluster, unless that is already in progress, and returns without
	// waiting. If it returns an error, the node stays. The errors are replication.ErrNotReady,
	// membership.ErrLastMember, ErrTooFewStay and ErrNotMember, and *replication.QuorumError if no
	// majority is live.
	Leave() error
	// Drain directs clients and other members to other nodes, until Undrain or a restart. It is
	// idempotent. Undrain returns errkind.ErrLeaving if the node is leaving.
	Drain() error
	Undrain() error
	// AcceptLoss lets a node that is not synced continue with the data that the live members have.
	// On a synced node, it records that the operator has acknowledged a loss in the journal. The
	// errors are replication.ErrNotReady and errkind.ErrSynced.
	AcceptLoss() error
}

// CheckNodeID returns errkind.ErrWrongNode unless id is empty or the id of this node.
func (a *API) CheckNodeID(id string) error {
	if id == "" || id == a.Self {
		return nil
	}
	target, found := a.Cluster.Snapshot().Member(id)
	if !found || target.Address == "" {
		return errkind.Errorf(errkind.ErrWrongNode, "This request is for the node with the id %q, but it reached %s, "+
			"which knows no address of that node. Nothing was changed.", errkind.Truncate(id), a.Name())
	}
	return errkind.Errorf(errkind.ErrWrongNode, "This request is for %s, but it reached %s, for example through a "+
		"load balancer. Nothing was changed. Use the address of %[1]s: %[3]s",
		target.Name, a.Name(), client.ServerURL(target.Address, a.TLS))
}

// sendAccepted responds with 202 for an operation that continues in the background.
func (a *API) sendAccepted(w *web.Response, detail string) error {
	return w.SendJSON(http.StatusAccepted, client.Accepted{ID: a.Self, Name: a.Name(), Detail: detail})
}

func (a *API) drainNode(w *web.Response, r *http.Request, _ arguments) error {
	if err := a.Operations.Drain(); err != nil {
		return fmt.Errorf("drain: %w", err)
	}
	return a.sendAccepted(w,
		"This node now reports that it is not ready, so clients and members will use other nodes. "+
			"It remains a member, replicates writes and serves requests that still arrive. "+
			"Restart it or send POST /-/undrain to put it back into service.")
}

func (a *API) undrainNode(w *web.Response, r *http.Request, _ arguments) error {
	if err := a.Operations.Undrain(); err != nil {
		return fmt.Errorf("undrain: %w", err)
	}
	return a.sendAccepted(w, "Clients and members may use this node again. GET /-/ready reports whether it is ready.")
}

func (a *API) leaveCluster(w *web.Response, r *http.Request, _ arguments) error {
	if err := a.Operations.Leave(); err != nil {
		return fmt.Errorf("leave: %w", err)
	}
	return a.sendAccepted(w,
		"Once the other members have its data, this node stops accepting writes, permanently leaves the cluster "+
			"and exits, which reduces the member count by one. If you stop it before then, it remains a member.")
}

func (a *API) repairNode(w *web.Response, r *http.Request, args arguments) error {
	if args.get("accept-loss") != "1" {
		return errkind.Errorf(errkind.ErrBadParameter,
			"A repair requires ?accept-loss=1. This node then counts as synced once it has the data of the live "+
				"members, and data that only other members had is lost. "+
				"Use this only if those members will never return.")
	}
	before := a.Store.Stats().Lost
	if err := a.Operations.AcceptLoss(); err != nil {
		return fmt.Errorf("repair: %w", err)
	}
	if a.Store.Stats().Lost != before {
		return a.sendAccepted(w, "The loss is accepted. This node no longer reports that writes may be missing.")
	}
	detail := "This node continues without the data that only unavailable members had. " +
		"It counts as synced once it has fetched the data of the live members. GET /-/ready reports when it is ready."
	if a.LookupToken != nil { // the record may not have arrived yet
		detail += " " + verdict.RecoveryRevivesTokens
	}
	return a.sendAccepted(w, detail)
}
