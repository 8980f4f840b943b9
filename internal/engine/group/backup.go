package group

import (
	"github.com/mqadmin/mqadmin/internal/engine/ticket"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
)

// NameLane returns the name of a lane with new jobs. Lanes with earlier ids are lent first.
func NameLane(k Key, id ticket.ID) message.SessionID { return nameLane(k, classNew, id) }
