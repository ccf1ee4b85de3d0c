package metrics

import (
	"github.com/protocol7/snakes/node/internal/service/pubsub"
)

// AddPubSub registers the metrics of pub/sub, for which read is called on each scrape. It must be
// called only once.
func (m *Metrics) AddPubSub(read func() pubsub.Stats) { addSource(m, read, writePubSub) }

func writePubSub(w metricWriter, s pubsub.Stats) {
	w.writeGauge("pubsub_subscribers", "Clients of this node that have subscriptions.", float64(s.Subscribers))
	w.writeGauge("pubsub_subscriptions", "Subscriptions to channels and patterns.", float64(s.Subscriptions))
	w.writeGauge("pubsub_subscription_bytes", "Estimated memory for subscriptions.", float64(s.SubscriptionBytes))
	w.writeGauge("pubsub_backlog_bytes", "Memory for messages that wait for subscribers.", float64(s.BacklogBytes))
	w.writeCounter("pubsub_published_total", "Messages that were published through this node.", s.Published)
	w.writeCounter("pubsub_unconfirmed_total", "Messages that no majority acknowledged in time.", s.Failed)
	w.writeCounter("pubsub_delivered_total", "Messages that were queued for subscribers.", s.Delivered)
	for reason, count := range s.Disconnects {
		w.writeCounter("pubsub_disconnects_total", "Subscribers that were disconnected instead of missing a message.",
			count, "reason", string(reason))
	}
}
