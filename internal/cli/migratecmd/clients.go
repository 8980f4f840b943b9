package migratecmd

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/mqadmin/mqadmin/internal/base/textfile"
	"github.com/mqadmin/mqadmin/internal/mqtt/message"
	"github.com/mqadmin/mqadmin/internal/mqtt/topic"
)

// This file reads the CSV file of --clients.

// readClients returns the sessions that the file names, or nil without a file.
func readClients(o *options) ([]*session, error) {
	if o.clients == "" {
		return nil, nil
	}
	data, err := os.ReadFile(o.clients)
	if err != nil {
		return nil, err
	}
	list, err := parseClients(textfile.Decode(data), o)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", o.clients, err)
	}
	return list, nil
}

// parseClients reads a header and rows. Only mosquitto needs the subscriptions, because VerneMQ reports them.
func parseClients(data []byte, o *options) ([]*session, error) {
	names := []string{"client_id"}
	if o.from == fromMosquitto {
		names = append(names, "topic", "qos")
	}
	r, columns := openTable(data, names)
	if r == nil {
		return nil, fmt.Errorf("the first line must name the columns: %s", strings.Join(names, ","))
	}
	var list sessionList
	for {
		row, err := r.Read()
		switch {
		case errors.Is(err, io.EOF) && len(list.all) == 0:
			return nil, errors.New("the file names no client")
		case errors.Is(err, io.EOF):
			return list.all, nil
		case len(row) > 0 && strings.TrimSpace(strings.Join(row, "")) == "":
			continue
		case err != nil:
			return nil, err
		}
		cells := make([]string, len(columns))
		for i, column := range columns {
			cells[i] = strings.TrimSpace(row[column])
		}
		if err := list.addClient(o.mountpoint, cells); err != nil {
			line, _ := r.FieldPos(0)
			return nil, fmt.Errorf("line %d: %w", line, err)
		}
	}
}

// openTable finds the separator with which the header has all names, and returns their positions. The reader is nil if there is none.
func openTable(data []byte, names []string) (_ *csv.Reader, columns []int) {
	for _, separator := range ",;\t" {
		r := csv.NewReader(bytes.NewReader(data))
		r.Comma = separator
		header, _ := r.Read() // an invalid header lacks the names
		columns = nil
		for _, name := range names {
			columns = append(columns, slices.IndexFunc(header, func(cell string) bool {
				return strings.EqualFold(strings.NewReplacer(" ", "_", "-", "_").Replace(strings.TrimSpace(cell)), name)
			}))
		}
		if !slices.Contains(columns, -1) {
			return r, columns
		}
	}
	return nil, nil
}

// addClient adds a client ID, which a topic filter and its QoS may follow.
func (l *sessionList) addClient(mountpoint string, cells []string) error {
	if cells[0] == "" || !utf8.ValidString(cells[0]) || strings.ContainsFunc(cells[0], unicode.IsControl) {
		return fmt.Errorf("client_id %q is empty, is not valid UTF-8, or has a control character", cells[0])
	}
	s := l.open(message.SessionID{Mountpoint: mountpoint, ClientID: cells[0]})
	if len(cells) == 1 {
		return nil
	}
	if err := topic.ValidateFilter(cells[1], 0); err != nil {
		return fmt.Errorf("topic %q: %w", cells[1], err)
	}
	qos, err := strconv.ParseUint(cells[2], 10, 8)
	if err != nil || qos > 2 {
		return fmt.Errorf("qos %q: valid values are {0|1|2}", cells[2])
	}
	s.subscribe(message.Subscription{Filter: cells[1], QoS: byte(qos)})
	return nil
}
