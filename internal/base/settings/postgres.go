package settings

import "regexp"

// PostgresTable matches the optional schema and the name of a table. It leaves room for the suffix of the index,
// because PostgreSQL cuts names after 63 bytes.
var PostgresTable = regexp.MustCompile(`^(?:([\w-]{1,63})\.)?([\w-]{1,52})$`)

// PostgresTableForm describes PostgresTable in error messages.
const PostgresTableForm = "name or schema.name, of letters, digits, _ and -, with at most 52 characters in the name"
