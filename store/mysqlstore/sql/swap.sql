-- Replaces each record if it has not changed since read.sql returned it (compare-and-swap). The table n has one row
-- for each record: its key, its old values and its new values; t is the table of records. The steps in the column data
-- are only kept or cleared, so a save of steps between the read and the swap is not lost.
--
-- Result: the number of changed rows. If it is too low, the rows are read again.
UPDATE ({rows}) n STRAIGHT_JOIN {table} ON {sameKey}
SET {assignments}, data = IF(n.keep_steps, data, NULL)
WHERE {state} = n.old_state AND owner = n.old_owner AND {expiry} = n.old_expiry
AND IFNULL(fencing_token, 0) = n.old_fencing_token AND {now} > 0
