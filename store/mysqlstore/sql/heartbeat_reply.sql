-- The answer to a pulse: the server's clock in microseconds, what tells it from
-- others, the node's number from before, and for how many milliseconds records
-- have been in doubt, NULL if they are not.
SELECT TIMESTAMPDIFF(MICROSECOND, TIMESTAMP'1970-01-01 00:00:00', UTC_TIMESTAMP(6)),
	@@server_id, @@hostname, @@port,
	(SELECT decision FROM {table} WHERE {own}),
	(SELECT {now} - change_time FROM {table} WHERE {doubt} AND expire_time > {now})
