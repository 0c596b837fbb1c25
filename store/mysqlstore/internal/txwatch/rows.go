package txwatch

import (
	"bytes"
	"database/sql/driver"
	"io"
	"reflect"
)

// fullRows lists the interfaces that a result of go-sql-driver/mysql implements.
type fullRows interface {
	driver.Rows
	driver.RowsNextResultSet
	driver.RowsColumnTypeDatabaseTypeName
	driver.RowsColumnTypeNullable
	driver.RowsColumnTypePrecisionScale
	driver.RowsColumnTypeScanType
}

// watchedRows is the result of a query in a Tx. It records errors, because a query that waits for locks can fail at
// any row. The connection's timer may read rows before the handler asks for them; see [watchedConn.keepAlive].
type watchedRows struct {
	*columns // those of sets[0]; only the handler's calls use them

	tx     *Tx
	conn   *watchedConn // its mutex guards the fields below
	source fullRows     // nil after it has been closed
	sets   []*resultSet // the handler is at the first, and source is at the last
	err    error        // the error of moving to the next result set, or of closing source
}

// resultSet holds the rows that have been read from the driver, but not yet by the handler.
type resultSet struct {
	columns *columns
	rows    [][]driver.Value
	end     error // io.EOF or the error that follows the rows; nil if the driver may have more rows
}

// watchRows wraps the result of a query if it belongs to a Tx.
func (c *watchedConn) watchRows(rows driver.Rows, err error) (driver.Rows, error) {
	if err != nil || c.state == nil {
		return rows, err
	}
	source, ok := rows.(fullRows)
	if !ok {
		_ = c.observe(rows.Close()) // ErrNoConnector matters more.
		return nil, ErrNoConnector
	}
	first := &resultSet{columns: columnsOf(source)}
	watched := &watchedRows{columns: first.columns, tx: c.state, conn: c, source: source, sets: []*resultSet{first}}
	c.state.rows.Store(watched)
	// A handler may send a write as a query, and never close the empty result. The driver would keep watching the context
	// from limit, and reject the next statement.
	if len(first.columns.names) == 0 {
		watched.closeSource()
	}
	return watched, nil
}

func (r *watchedRows) Next(into []driver.Value) error {
	r.conn.mu.Lock()
	defer r.conn.mu.Unlock()
	set := r.sets[0]
	if len(set.rows) == 0 && set.end == nil {
		r.readRow()
	}
	if len(set.rows) == 0 {
		return set.end
	}
	copy(into, set.rows[0])
	set.rows[0] = nil
	set.rows = set.rows[1:]
	return nil
}

func (r *watchedRows) HasNextResultSet() bool {
	r.conn.mu.Lock()
	defer r.conn.mu.Unlock()
	return len(r.sets) > 1 || r.err != nil || (r.source != nil && r.source.HasNextResultSet())
}

func (r *watchedRows) NextResultSet() error {
	r.conn.mu.Lock()
	defer r.conn.mu.Unlock()
	if len(r.sets) == 1 && r.source != nil {
		r.readNextSet()
	}
	switch {
	case len(r.sets) > 1:
		r.sets = r.sets[1:]
		r.columns = r.sets[0].columns
		return nil
	case r.err != nil:
		return r.err
	}
	return io.EOF
}

// Close discards the remaining rows. It returns an error that the server has sent among them.
func (r *watchedRows) Close() error {
	r.conn.mu.Lock()
	defer r.conn.mu.Unlock()
	r.closeSource()
	for _, set := range r.sets {
		if set.end != io.EOF {
			return set.end
		}
	}
	return r.err
}

// discard skips the rest of the result, so that the Tx sees any error in it. Unlike the driver's Close, skipping
// ends with the context of the query.
func (r *watchedRows) discard() {
	r.conn.mu.Lock()
	defer r.conn.mu.Unlock()
	for r.source != nil {
		r.readNextSet()
	}
}

// readAheadSize is more than the network buffers of a connection hold. So if a result continues after that many bytes,
// the server was still sending it, and its wait_timeout has not been running.
const readAheadSize = 16 << 20

// readAhead reads about readAheadSize further bytes of the result, and closes the source if it reaches the end.
func (r *watchedRows) readAhead() {
	for size := 0; size < readAheadSize && r.source != nil; {
		switch r.sets[len(r.sets)-1].end {
		case nil:
			size += r.readRow()
		case io.EOF:
			r.readNextSet()
		default:
			r.closeSource()
		}
	}
}

// readRow adds a row to the last result set, or ends that set. It returns the row's approximate size.
func (r *watchedRows) readRow() (size int) {
	set := r.sets[len(r.sets)-1]
	row := make([]driver.Value, len(set.columns.names))
	set.end = r.conn.observe(r.source.Next(row))
	if set.end != nil {
		return 0
	}
	for i, value := range row {
		if data, ok := value.([]byte); ok {
			row[i] = bytes.Clone(data) // The driver's next read overwrites data.
			size += len(data)
		}
	}
	set.rows = append(set.rows, row)
	return size + 8*len(row)
}

// skipRows discards what the driver still has of the last result set, and returns the end of that set. The driver's
// NextResultSet would skip the rows, too, but after an error among them its Close would wait for more.
func (r *watchedRows) skipRows() error {
	set := r.sets[len(r.sets)-1]
	row := make([]driver.Value, len(set.columns.names))
	for set.end == nil {
		set.end = r.conn.observe(r.source.Next(row))
	}
	return set.end
}

// readNextSet adds the next result set, or closes the source if there is none.
func (r *watchedRows) readNextSet() {
	err := r.skipRows()
	if err == io.EOF {
		err = r.conn.observe(r.source.NextResultSet())
	}
	if err == nil {
		r.sets = append(r.sets, &resultSet{columns: columnsOf(r.source)})
		return
	}
	if err != io.EOF {
		r.err = err
	}
	r.closeSource()
}

// closeSource closes the driver's result, which frees the connection for other statements.
func (r *watchedRows) closeSource() {
	if r.source == nil {
		return
	}
	if err := r.conn.observe(r.source.Close()); r.err == nil {
		r.err = err
	}
	if last := r.sets[len(r.sets)-1]; last.end == nil {
		last.end = io.EOF
	}
	r.source = nil
	r.tx.rows.Store(nil)
	r.conn.probe()
}

// columns is a copy of the driver's description of a result set, which the driver replaces at the next set.
type columns struct {
	names []string
	types []columnType
}

type columnType struct {
	name                  string
	scanType              reflect.Type
	nullable, hasNullable bool
	precision, scale      int64
	hasPrecision          bool
}

func columnsOf(rows fullRows) *columns {
	names := rows.Columns()
	types := make([]columnType, len(names))
	for i := range types {
		t := &types[i]
		t.name = rows.ColumnTypeDatabaseTypeName(i)
		t.scanType = rows.ColumnTypeScanType(i)
		t.nullable, t.hasNullable = rows.ColumnTypeNullable(i)
		t.precision, t.scale, t.hasPrecision = rows.ColumnTypePrecisionScale(i)
	}
	return &columns{names, types}
}

func (c *columns) Columns() []string                       { return c.names }
func (c *columns) ColumnTypeDatabaseTypeName(i int) string { return c.types[i].name }
func (c *columns) ColumnTypeScanType(i int) reflect.Type   { return c.types[i].scanType }

func (c *columns) ColumnTypeNullable(i int) (nullable, ok bool) {
	return c.types[i].nullable, c.types[i].hasNullable
}

func (c *columns) ColumnTypePrecisionScale(i int) (precision, scale int64, ok bool) {
	return c.types[i].precision, c.types[i].scale, c.types[i].hasPrecision
}
