-- Executes claims and completes, one row each, in the order of the unique key. An inserted row with the status
-- CONSUMING is a claim, and one with the status CONSUMED is a complete. Its change_time is the current time.
-- A claim whose column found holds the code "busy" does not take over an expired claim.
--
-- For an existing row the first assignment computes the column decision: a code times 2^44, plus a number. For
-- "busy" the number is the remaining lease; for "claimed" it is the attempt plus the run count times 2^22, or 0
-- for the first attempt on an expired row. Such a claim and every complete clear the steps in the column note. The
-- following assignments read the decision. The last one resets it to 0, so that a refused claim does not change
-- the row. If the server does not evaluate the assignments in order, the last one fails the statement.
--
-- A statement that has waited for a row lock has an older current time than the statement that wrote the row.
-- An expiry therefore counts as lost only if it is more than {expirySlack} milliseconds too late.
--
-- Result: the first row sets the last insert ID to the code "usual". Each existing row replaces that by its
-- decision, except for a complete by the claim's own owner, which counts as two affected rows. The ID is
-- {insertIDBase} minus the decision; see layout.go. If the ID does not determine all results, the rows are read
-- with read_back.sql. For that query, a claim that has restored a lost expiry leaves the first five bytes of its
-- owner ID in the column decision.
INSERT INTO {table} ({keyColumns}, status, owner, attempts, lease_ms, horizon_ms, keep_ms, found, change_time, expire_time{extraColumns})
VALUES {rows}
ON DUPLICATE KEY UPDATE
decision = CASE
	WHEN VALUES(status) = 'CONSUMED' THEN CASE
		WHEN {wasAbsent} THEN {recreated}
		WHEN {state} = 'CONSUMED' THEN IF(owner = VALUES(owner), {repeated}, {completedByOther})
		WHEN {state} = 'CONSUMING' THEN IF(owner = VALUES(owner), {completed}, {late})
		WHEN {state} IN ('RELEASED', 'PARKED') THEN {late}
		ELSE {repaired} END
	WHEN {wasAbsent} THEN {claimed}
	WHEN {state} = 'CONSUMED' THEN IF(expire_time - {expirySlack} > {wasLatestExpiry}, {doneRestored}, {done})
	WHEN {state} = 'PARKED' AND RIGHT(owner, 8) NOT IN (X'0000000000000000', RIGHT(VALUES(owner), 8)) THEN
		{claimed} + attempts + 1
	WHEN {state} = 'PARKED' THEN IF(expire_time - {expirySlack} > {rowNow} + keep_ms, {deadRestored}, {dead})
	WHEN {state} = 'CONSUMING' AND owner = VALUES(owner) THEN {claimed} + attempts + runs * 4194304
	WHEN {state} = 'CONSUMING' AND {leaseKnown} AND {leaseEnd} - {expirySlack} > {rowNow} + lease_ms THEN {busyRestored} + lease_ms
	WHEN {state} = 'CONSUMING' AND {leaseEnd} > {rowNow} THEN {busy} + {leaseEnd} - {rowNow}
	WHEN {state} = 'CONSUMING' AND VALUES(found) = {busy.code} THEN {busy}
	WHEN {state} = 'RELEASED' AND owner = VALUES(owner) THEN {notOwner}
	WHEN {state} IN ('CONSUMING', 'RELEASED') THEN {claimed} + attempts + 1 + runs * 4194304
	ELSE {corrupt} END,
attempts = CASE
	WHEN {code} = {claimed.code} THEN GREATEST(decision & 4194303, 1)
	WHEN {code} IN ({recreated.code}, {repaired.code}) THEN 0
	ELSE attempts END,
runs = IF({code} = {claimed.code}, decision >> 22 & 4194303, runs),
owner = IF({code} IN ({claimed.code}, {ended.codes}), VALUES(owner), owner),
lease_ms = IF({code} = {claimed.code}, VALUES(lease_ms), lease_ms),
expire_time = CASE
	WHEN {code} IN ({claimed.code}, {ended.codes}) THEN VALUES(expire_time)
	WHEN {code} IN ({repeated.code}, {completedByOther.code}) THEN GREATEST(VALUES(expire_time), LEAST(expire_time, {wasLatestExpiry}))
	WHEN {code} IN ({doneRestored.code}, {deadRestored.code}) THEN {rowNow} + keep_ms
	WHEN {code} = {busyRestored.code} THEN {rowNow} + lease_ms + {expiryMargin}
	ELSE expire_time END,
horizon_ms = IF({code} = {claimed.code}, VALUES(horizon_ms), horizon_ms),
keep_ms = CASE
	WHEN {code} IN ({claimed.code}, {ended.codes}) THEN VALUES(keep_ms)
	WHEN {code} IN ({repeated.code}, {completedByOther.code}) THEN GREATEST(keep_ms, VALUES(keep_ms))
	ELSE keep_ms END,
change_time = IF({code} IN ({claimed.code}, {ended.codes}), VALUES(change_time), change_time),
found = CASE
	WHEN {code} IN ({ended.codes}) THEN {code}
	WHEN {code} = {repeated.code} THEN {completed.code}
	ELSE found END,
note = IF(decision = {claimed} OR VALUES(status) = 'CONSUMED', X'', note),
{setDecided}
decision = CASE
	WHEN decision = {completed} THEN 0
	WHEN ({insertIDBase} - LAST_INSERT_ID({insertIDBase} - decision * (~0 + ({code} = 0) > 0))) >> 44
		IN ({busyRestored.code}, {doneRestored.code}, {deadRestored.code}) THEN CONV(HEX(LEFT(VALUES(owner), 5)), 16, 10)
	ELSE 0 END
