package config

// login holds the connection settings that the sections mysql and postgres have in common.
type login struct {
	dsn                         Secret
	address, database, username string
	password                    Secret
}

// check requires either the DSN or the separate keys.
func (l login) check(path string, r *report) {
	if l.dsn == "" {
		l.checkFields(path, r)
		return
	}
	for key, value := range map[string]string{
		"address": l.address, "database": l.database, "username": l.username, "password": string(l.password),
	} {
		if value != "" {
			r.wrong(path+"."+key, "", "%s.dsn is set too; want one of the two", path)
		}
	}
}

func (l login) checkFields(path string, r *report) {
	if !r.valid(path+".dsn", path+".dsn_file") {
		return // the user meant to set a DSN, so the separate fields are not missing
	}
	switch {
	case l.address == "":
		r.wrong(path+".address", "", "missing; want host:port of the server, or %s.dsn instead", path)
	case !isAddress(l.address):
		r.wrong(path+".address", shown(l.address), "want host:port")
	}
	if l.database == "" {
		r.wrong(path+".database", "", "missing; want the database that the table is in")
	}
	if l.username == "" {
		r.wrong(path+".username", "", "missing; want the user of the database")
	}
}
