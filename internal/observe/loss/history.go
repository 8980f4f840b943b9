package loss

// history has the losses at one scale. The day and the month rank their clients and topics separately, so that the large losses of last
// week and the small ones of today do not take each other's rows.
type history struct {
	scale           scale
	all             series
	clients, topics table
	thinned         uint32 // the step in which the tables were last thinned out
}

func newHistory(sc scale) history {
	return history{scale: sc, clients: newTable(sc), topics: newTable(sc)}
}

// add counts the messages of a cell. A key without a name gets no row.
func (h *history) add(client, topic Key, c cell) {
	now := c.at
	if step := now / h.scale.step; step != h.thinned {
		h.thinned = step
		h.all.fold(h.scale, now)
		h.clients.thin(now)
		h.topics.thin(now)
	}
	h.all.add(h.scale, c)
	if client.Name != "" {
		h.clients.add(client, c)
	}
	if topic.Name != "" {
		h.topics.add(topic, c)
	}
}
