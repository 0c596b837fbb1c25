-- Which of several records are done, and for how many milliseconds. A read-only
-- server knows none: they may have been forgotten since it was the primary.
SELECT {key}, LEAST(expire_time, {latest}) - {now}
FROM {table} WHERE ({keys}) AND {state} = 'CONSUMED' AND NOT ({absent})
AND NOT (@@read_only OR @@innodb_read_only)
